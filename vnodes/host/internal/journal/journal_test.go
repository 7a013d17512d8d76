package journal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcore/ringcore/vnodes/storage"
)

func openTestJournal(t testing.TB, path string) *Journal {
	t.Helper()
	j, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = j.Close() })
	return j
}

// fill writes down what the tests look for afterwards.
func fillJournal(t *testing.T, j *Journal) []SessionNote {
	t.Helper()
	notes := []SessionNote{
		{Session: Session{ID: "a1"}, State: NoteReady, Digests: map[string]storage.Digest{"kv": {Records: 3, Sum: 1<<63 + 1}}},
		{Session: Session{ID: "b2", Gen: 7}, State: NoteProposed},
	}
	err := errors.Join(
		j.PutSession(notes[1]), j.PutSession(SessionNote{Session: Session{ID: "a1"}}), j.PutSession(notes[0]),
		j.PutSession(SessionNote{Session: Session{ID: "gone"}}), j.DeleteSession("gone"), j.DeleteSession("never"),
		j.MarkFile("kv/p0002.bolt"), j.MarkFile("kv/p0001.bolt"), j.MarkFile("kv/p0003.bolt"), j.UnmarkFile("kv/p0003.bolt"),
		j.SetCeiling(70), j.SetCeiling(60),
	)
	if err != nil {
		t.Fatal(err)
	}
	return notes
}

func checkJournal(t *testing.T, j *Journal, want []SessionNote) {
	t.Helper()
	got, err := j.Sessions()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if n, ok, err := j.Session("b2"); !ok || err != nil || n.State != NoteProposed {
		t.Error(n, ok, err)
	}
	if _, ok, err := j.Session("gone"); ok || err != nil {
		t.Error(ok, err)
	}
	if files := j.Files(); !slices.Equal(files, []string{"kv/p0001.bolt", "kv/p0002.bolt"}) {
		t.Error(files)
	}
	if !j.HasFile("kv/p0001.bolt") || j.HasFile("kv/p0003.bolt") {
		t.Error("HasFile differs from Files")
	}
	if c := j.Ceiling(); c != 70 {
		t.Errorf("ceiling %d", c)
	}
}

func TestJournalKeeps(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "journal.bolt")
	j := openTestJournal(t, path)
	want := fillJournal(t, j)
	checkJournal(t, j, want)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if err := j.MarkFile("kv/late.bolt"); !errors.Is(err, storage.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
	checkJournal(t, openTestJournal(t, path), want)
}

func TestMemoryJournal(t *testing.T) {
	j := Memory()
	checkJournal(t, j, fillJournal(t, j))
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestJournalDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.bolt")
	j := openTestJournal(t, path)
	fillJournal(t, j)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	damaged := bytes.ReplaceAll(b, []byte(`"proposed"`), []byte(`"proposer"`))
	if err := os.WriteFile(path, damaged, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("opened: %v", err)
	}
}

// The epoch never goes back, whoever sets it last, and a file is marked with it in one.
func TestJournalEpoch(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.bolt")
	j := openTestJournal(t, path)
	const name = "kv/p0001.bolt"
	if err := errors.Join(j.SetEpoch(7), j.SetEpochAndMark(9, name), j.SetEpoch(8)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got := j.Epoch(); got != 9 || !j.HasFile(name) {
			t.Errorf("epoch %d, file marked %v", got, j.HasFile(name))
		}
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		j = openTestJournal(t, path)
	}
}
