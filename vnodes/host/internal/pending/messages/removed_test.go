package messages

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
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

	err = errors.Join(err, store.Send(o, removed, o, body))
	d := Begin(store, onlyService(asking))
	b, failed := d.Pick(outbox, Pace{}, false)
	if err := errors.Join(err, failed, d.End()); err != nil {
		t.Fatal(err)
	}
	var answers []string
	collect := func(c calls.Call) bool {
		answers = append(answers, string(c.Body))
		return true
	}
	for range 2 { // a dispatch may be repeated
		d := Begin(store, onlyService(asking))
		err = errors.Join(err, d.Record(&Answer{Lane: outbox, Done: b.Calls}), d.End())
	}
	err = errors.Join(err, calls.Each(store.Scan, hidden.Outbox(asking, p), 0, collect))
	if err != nil || len(answers) != 2 || !strings.Contains(answers[0], `"maybe"`) || !strings.Contains(answers[1], `"refused"`) {
		t.Errorf("%q, %v", answers, err)
	}
	if store.Has(hidden.SendingKey) {
		t.Error("the batch is still in doubt")
	}
}

// onlyService is a cluster that has removed all other services.
type onlyService uint32

func (s onlyService) Runs(service uint32) bool    { return service == uint32(s) }
func (s onlyService) Removed(service uint32) bool { return !s.Runs(service) }
