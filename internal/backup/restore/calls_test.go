package restore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// numbered has a record for each number, in their order.
type numbered []int

func (numbered) Newest() *backup.Set { return nil }

func (all numbered) Records(_ string, _ int, _ func() error, emit func(*wire.Item) error) error {
	for _, n := range all {
		if err := emit(&wire.Item{Key: fmt.Appendf(nil, "%03d", n)}); err != nil {
			return err
		}
	}
	return nil
}

func TestSortingInSeveralReadings(t *testing.T) {
	const records = 300
	for _, limit := range []int{1, 2000, sortBytes} {
		var got []string
		s := sorted{numbered(testenv.Rand(t).Perm(records)), func(*wire.Item) bool { return true }, limit}
		err := s.Records("", 0, nil, func(it *wire.Item) error {
			got = append(got, string(it.Key))
			return nil
		})
		if err != nil || len(got) != records || !slices.IsSorted(got) || len(slices.Compact(got)) != records {
			t.Errorf("with %d bytes: %v, %v", limit, got, err)
		}
	}
}
