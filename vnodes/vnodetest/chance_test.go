package vnodetest

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// ticket issues a random id at the machine's time, and counts in its record or, wrongly, in a field.
type ticket struct{ inField *int }

func (v ticket) Command(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	old, _ := tx.Get([]byte("count"))
	n, _ := strconv.Atoi(string(old))
	if v.inField != nil {
		n = *v.inField
		*v.inField++
	}
	reply := fmt.Appendf(nil, `{"id":%d,"n":%d,"at":%q}`, rand.IntN(1000), n, time.Now().Format(time.RFC3339Nano))
	tx.Put(fmt.Append(nil, rand.Uint64()), nil)
	if v.inField == nil {
		tx.Put([]byte("count"), []byte(strconv.Itoa(n+1)))
	}
	return reply, nil
}

// coin stores a toss, and answers with another.
type coin struct{}

func (c coin) Command(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	tx.Put(tx.Key(), fmt.Append(nil, rand.IntN(2)))
	return c.Query(tx, nil)
}

func (coin) Query(*vnodes.Tx, []byte) ([]byte, error) { return fmt.Append(nil, rand.IntN(2)), nil }

func (c coin) Cover(tx *vnodes.Tx, _ []byte, emit func(vnodes.Item) error) (err error) {
	tx.Ascend(nil, func(key []byte, r vnodes.Record) bool {
		toss, _ := c.Query(tx, nil)
		err = emit(vnodes.Item{Key: key, Stamp: r.Stamp, Value: toss})
		return err == nil
	})
	return err
}

// blindCoin is a coin without a leader.
type blindCoin struct{ coin }

func (blindCoin) Blind([]byte) bool { return true }

func (blindCoin) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	return have.Newer(incoming)
}

// idList appends random ids to a value. Its merge loses one of two.
type idList struct{ newestLog }

func (idList) Command(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	old, _ := tx.Get(tx.Key())
	tx.Put(tx.Key(), fmt.Appendf(bytes.Clone(old), "%d,", rand.Uint64()))
	return nil, nil
}

// shop refuses with an error of its own.
type shop struct{}

func (shop) Command(_ *vnodes.Tx, cmd []byte) ([]byte, error) {
	if string(cmd) != "tea" {
		return nil, errors.New("out of stock")
	}
	return nil, nil
}

func TestChanceAndOwnErrorsAreLawful(t *testing.T) {
	testenv.Long(t)
	commands := Inputs{Commands: words("tea", "milk", "tea").Commands}
	t.Run("ticket", func(t *testing.T) { Run(t, of(3, ticket{}), commands) })
	t.Run("shop", func(t *testing.T) { Run(t, of(3, shop{}), commands) })
	t.Run("coin", func(t *testing.T) { Run(t, of(3, coin{}), words("", "", "", "")) })
	t.Run("blind coin", func(t *testing.T) { Run(t, of(3, blindCoin{}), words("", "", "", "")) })
}

func TestChanceHidesNoMistake(t *testing.T) {
	testenv.Long(t)
	for name, service := range map[string]vnodes.Service{
		"Restart":    {Name: "tested", New: func(ring.Partition) vnodes.Vnode { return ticket{new(int)} }},
		"Concurrent": of(3, idList{}),
	} {
		law := checks()[slices.IndexFunc(checks(), func(c check) bool { return c.name == name })]
		s := &suite{service: service, in: Inputs{Commands: words("", "").Commands}, tempDir: func() string { return testenv.TempDir(t) }, log: slog.New(slog.DiscardHandler)}
		var err error
		bubble.Run(t, func(*testing.T) { err = law.run(s) })
		if err == nil {
			t.Errorf("the law %s holds for a wrong vnode", name)
		}
	}
}
