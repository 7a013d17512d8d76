package feed

import (
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/kv/feedera"
)

func TestPositionsOfLaterErasStayShort(t *testing.T) {
	for _, partitions := range []int{8, splitAbove, 1024} {
		w := Watcher{identity: 7}
		for p := range uint64(partitions) {
			w.at = append(w.at, cursor{next: feedera.First(p%9) + p%100})
		}
		var read Watcher
		position := w.Position()
		if err := read.seek(position); err != nil || !slices.Equal(read.at, w.at) || len(position) > 3000 {
			t.Errorf("%d partitions: a position of %d bytes reads back as %v: %v", partitions, len(position), read.at, err)
		}
	}
}
