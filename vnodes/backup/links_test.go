//go:build unix

package backup

import (
	"path/filepath"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestChainOfMovedAndLinkedBackupsOpens(t *testing.T) {
	w, dir := newWorld(), testenv.MemoryDir(t)
	days := []string{"mon", "tue", "wed"}
	var chain Chain
	open := func(day string) {
		var err error
		if chain, err = OpenChain(filepath.Join(dir, day)); err != nil {
			t.Fatal(err)
		}
	}
	for i, day := range days {
		w.put(0, day, "v", uint64(i+1))
		w.backup(t, filepath.Join(dir, day), chain)
		open(day)
	}
	for _, day := range days {
		testenv.MoveAndLink(t, filepath.Join(dir, day), testenv.MemoryDir(t))
		open("wed")
	}
	w.backup(t, filepath.Join(dir, "thu"), chain)
	open("thu")
	if got := records(t, chain)[0]; len(got) != len(days) {
		t.Errorf("the chain has %v", got)
	}
}
