package calls

import (
	"errors"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

func TestFullBacklogRefusesQuestionsAndTakesAnswers(t *testing.T) {
	r := ring.New(8, 1, "0000000000000001")
	store := Store{Tx: hiddentest.New().Tx(), Partitions: 8, Ring: r, Limit: ForCaller}
	store.change(func(s *state) { s.Bytes = 3 * MaxPending })
	asker := header.Asker{Key: []byte("ann")}
	asked := Call{Kind: Message, Owner: hidden.Owner{Key: []byte("bob")}, Body: header.Header{Marks: header.Question, Asker: asker}.Wrap(nil)}

	if err := store.Send(asked.Owner, 0, asked.Owner, asked.Body); !errors.Is(err, &wire.Error{Code: wire.Overload}) {
		t.Errorf("a new question: %v", err)
	}
	err := errors.Join(store.Answer(asked.Owner, asker, []byte("1")), store.Decline(&asked, errors.New("no")))
	if sent := store.Counts().Messages; err != nil || sent != 2 {
		t.Errorf("%d of 2 answers are sent: %v", sent, err)
	}
}
