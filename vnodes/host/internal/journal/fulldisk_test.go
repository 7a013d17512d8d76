package journal_test

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A journal on a full disk refuses what finds no room, and only that. What it
// took is there, now and after it is opened again.
func TestJournalOnFullDisk(t *testing.T) {
	dir := storagetest.SmallDisk(t, 2048)
	path := filepath.Join(dir, "journal.bolt")
	j, err := journal.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	free := storagetest.FillDisk(t, dir)
	for i := range 200 { // from the room that it has kept
		if err := j.SetCeiling(uint64(i)); err != nil {
			t.Fatalf("ceiling %d: %v", i, err)
		}
	}
	long := strings.Repeat("n", 500)
	var marked []string
	var refused error
	for i := 0; refused == nil && i < 2000; i++ {
		name := fmt.Sprintf("kv/%s-%04d", long, i)
		if refused = j.MarkFile(name); refused == nil {
			marked = append(marked, name)
		}
	}
	if !errors.Is(refused, syscall.ENOSPC) || env.AsError(refused).Code != wire.DiskFull {
		t.Fatalf("%d files noted: %v", len(marked), refused)
	}
	if err := j.Err(); err != nil {
		t.Fatalf("the journal has failed for good: %v", err)
	}
	free()
	if err := j.MarkFile("kv/later"); err != nil {
		t.Fatalf("with room: %v", err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if j, err = journal.Open(path); err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	if n := len(j.Files()); n != len(marked)+1 || !j.HasFile("kv/later") || j.Ceiling() != 199 {
		t.Errorf("%d files, %d were noted; ceiling %d", n, len(marked)+1, j.Ceiling())
	}
}

// On a full disk, one commit can change the notes of thousands of files: the commit log waits for that to be trimmed.
func TestNotesChangeOnFullDisk(t *testing.T) {
	dir := storagetest.SmallDisk(t, 8192)
	j, err := journal.Open(filepath.Join(dir, "journal.bolt"))
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	for round := range byte(6) {
		var changes []storage.Change
		for p := range 4000 {
			changes = append(changes, storage.Change{Key: fmt.Sprintf("%skv/p%04d.bolt", journal.NotePrefix, p), Value: bytes.Repeat([]byte{round}, 32)})
		}
		if err := <-j.Apply(changes...); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if round == 0 {
			storagetest.FillDisk(t, dir)
		}
	}
}
