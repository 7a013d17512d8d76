package messages

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

func TestRemovalAnswersMaybeOnlyForABatchInDoubt(t *testing.T) {
	const asking, removed = 1, 2
	store := calls.Store{Tx: hiddentest.New().Tx(), Partitions: 8, Ring: ring.New(8, 1, "0000000000000001")}
	o := hidden.Owner{Key: []byte("k")}
	p := store.Ring.Locate("", o.Key)
	outbox := hidden.Outbox(removed, p)
	body := header.Header{Marks: header.Question, Asker: header.Asker{Service: asking, Key: o.Key}}.Wrap(nil)
	err := store.Send(o, removed, o, body)
	open := loadSending(store)
	open.add(outbox, store.LastID(), 1)
	open.save(store)

	s := Step{Send: []hidden.Lane{outbox}, Runs: func(id uint32) bool { return id == asking }, Removed: func(id uint32) bool { return id == removed }}
	if err := errors.Join(err, store.Send(o, removed, o, body), s.Pick(store, calls.Cursors{})); err != nil {
		t.Fatal(err)
	}
	s.Delivered = s.Batches[0].Calls
	var answers []string
	collect := func(c calls.Call) bool {
		answers = append(answers, string(c.Body))
		return true
	}
	for range 2 { // a step may be repeated
		err = errors.Join(err, s.DeleteDelivered(store), s.Pick(store, calls.Cursors{}))
	}
	err = errors.Join(err, calls.Each(store.Scan, hidden.Outbox(asking, p), 0, collect))
	if err != nil || len(answers) != 2 || !strings.Contains(answers[0], `"maybe"`) || !strings.Contains(answers[1], `"refused"`) {
		t.Errorf("%q, %v", answers, err)
	}
	if store.Has(hidden.SendingKey) {
		t.Error("the batch is still in doubt")
	}
}
