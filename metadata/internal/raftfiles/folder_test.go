package raftfiles

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

const node = "00000000000000a1"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func command(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 3, Data: fmt.Appendf(nil, `{"op":"orders %d"}`, index)}
}

// fill gives raft's stores a vote, the entries 5 to 60, and a snapshot of index 20.
func fill(t *testing.T, disk interface {
	raft.LogStore
	raft.StableStore
}, snapshots raft.SnapshotStore,
) {
	must(t, errors.Join(disk.SetUint64([]byte(termKey), 3), disk.SetUint64([]byte(voteTermKey), 3), disk.Set([]byte(candidateKey), []byte(node))))
	for index := range uint64(60) {
		must(t, disk.StoreLog(command(index+1)))
	}
	_, transport := raft.NewInmemTransport(node)
	sink, err := snapshots.Create(1, 20, 3, raft.Configuration{Servers: []raft.Server{{ID: node, Address: node}}}, 1, transport)
	must(t, err)
	_, err = sink.Write([]byte(`{"epoch":20}`))
	must(t, errors.Join(err, sink.Close(), disk.DeleteRange(1, 4)))
}

func newFolder(t *testing.T) (*Folder, Config) {
	cfg := Config{Dir: filepath.Join(testenv.MemoryDir(t), "raft"), Node: node, New: true}
	f, err := Open(cfg)
	must(t, err)
	fill(t, f, f)
	cfg.New = false
	return f, cfg
}

// content prints all that raft can read.
func content(log *logContent, s *snapshot) string {
	text := fmt.Sprintf("%q", log.values)
	for index := range uint64(100) {
		if l := log.entries[index]; l != nil {
			text += fmt.Sprintf(" %d %d %v %q", l.Index, l.Term, l.Type, l.Data)
		}
	}
	if s != nil {
		text += fmt.Sprintf(" %d %d %v %d %q", s.meta.Index, s.meta.Term, s.meta.Configuration, s.meta.ConfigurationIndex, s.state)
	}
	return text
}

// Whichever bit is flipped, and wherever a file is cut, the folder is lost or has its true content.
func TestNoFlippedBitChangesTheContent(t *testing.T) {
	testenv.Long(t)
	f, cfg := newFolder(t)
	want, snapshotDir := content(&f.log, f.snapshot), f.snapshotDir()
	must(t, f.Close())
	r := testenv.Rand(t)
	for _, path := range []string{f.Path(), filepath.Join(snapshotDir, metaFile), filepath.Join(snapshotDir, stateFile)} {
		intact, err := os.ReadFile(path)
		must(t, err)
		losses := 0
		try := func(what string, b []byte) {
			must(t, os.WriteFile(path, b, 0o600))
			found, err := cfg.read()
			if errors.Is(err, ErrLost) {
				losses++
			} else if got := content(&found.log, found.snapshots.newest); err != nil || got != want {
				t.Fatalf("%s of %s: error %v, and it holds\n%s\nwant\n%s", what, path, err, got, want)
			}
		}
		for at := range intact {
			nearData := bytes.ContainsFunc(intact[max(at-8, 0):at+1], func(c rune) bool { return c != 0 })
			if !nearData || len(intact) > 1000 && !testenv.Soaking() && r.IntN(16) > 0 {
				continue
			}
			flipped := bytes.Clone(intact)
			flipped[at] ^= 1 << r.IntN(8)
			try(fmt.Sprint("a flip at ", at), flipped)
			if at%16 == 0 {
				try(fmt.Sprint("a cut at ", at), intact[:at])
			}
		}
		must(t, os.WriteFile(path, intact, 0o600))
		if losses == 0 {
			t.Errorf("no damage to %s was found", path)
		}
	}
}

// What a release without checksums has written gets them. Such a release still reads the files, and its writes raise no alarm.
func TestReleasesWithoutChecksums(t *testing.T) {
	cfg := Config{Dir: testenv.MemoryDir(t), Node: node}
	asOldRelease := func(do func(*raftboltdb.BoltStore, *raft.FileSnapshotStore)) {
		store, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(cfg.Dir, LogFile), NoSync: true, MsgpackUseNewTimeFormat: true})
		must(t, err)
		snapshots, err := raft.NewFileSnapshotStore(cfg.Dir, 3, new(bytes.Buffer))
		must(t, err)
		do(store, snapshots)
		must(t, store.Close())
	}
	wantSummed := func(term, last uint64) {
		f, err := Open(cfg)
		must(t, err)
		must(t, f.Close())
		found, err := cfg.read()
		must(t, err)
		_, got := found.log.span()
		if !found.summed || !found.snapshots.summed || found.log.number(termKey) != term || got != last {
			t.Fatalf("checksums: %t and %t; %s", found.summed, found.snapshots.summed, content(&found.log, found.snapshots.newest))
		}
	}
	asOldRelease(func(s *raftboltdb.BoltStore, snapshots *raft.FileSnapshotStore) { fill(t, s, snapshots) })
	wantSummed(3, 60)
	asOldRelease(func(s *raftboltdb.BoltStore, snapshots *raft.FileSnapshotStore) {
		var l raft.Log
		term, err := s.GetUint64([]byte(termKey))
		list, listErr := snapshots.List()
		must(t, errors.Join(err, listErr, s.GetLog(60, &l)))
		if term != 3 || !bytes.Equal(l.Data, command(60).Data) || len(list) != 1 {
			t.Fatalf("it reads term %d, entry %q and the snapshots %v", term, l.Data, list)
		}
		_, state, err := snapshots.Open(list[0].ID)
		must(t, err)
		must(t, errors.Join(state.Close(), s.SetUint64([]byte(termKey), 4), s.StoreLog(command(61))))
	})
	wantSummed(4, 61)
}

func TestDamagedEntryFromALeaderIsRefused(t *testing.T) {
	f, _ := newFolder(t)
	defer f.Close()
	flipped, _ := withChecksum(command(61))
	flipped.Data = bytes.Replace(flipped.Data, []byte("orders"), []byte("nrders"), 1)
	for _, l := range []*raft.Log{flipped, {Index: 61, Data: []byte(`{"op"`)}, {Index: 61, Type: raft.LogConfiguration, Data: []byte("x")}} {
		if err := f.StoreLog(l); err == nil {
			t.Errorf("%q was stored", l.Data)
		}
	}
}

// A snapshot from the leader lies beyond all entries, so those alone would pass for a complete log.
func TestSnapshotBeyondTheEntriesIsMissed(t *testing.T) {
	cfg := Config{Dir: testenv.MemoryDir(t), Node: node, New: true}
	f, err := Open(cfg)
	must(t, err)
	must(t, f.StoreLog(command(1)))
	sink, _ := f.Create(1, 3000, 3, raft.Configuration{}, 1, nil)
	must(t, errors.Join(sink.Close(), f.Close(), os.RemoveAll(filepath.Join(cfg.Dir, snapshotsDir))))
	if err := Verify(cfg); !errors.Is(err, ErrLost) {
		t.Error(err)
	}
}

func TestCheckWritesTheFilesAnew(t *testing.T) {
	for name, harm := range map[string]func(f *Folder) error{
		"folder deleted":     func(f *Folder) error { return os.RemoveAll(f.cfg.Dir) },
		"log truncated":      func(f *Folder) error { return os.Truncate(f.Path(), 16384) },
		"snapshot truncated": func(f *Folder) error { return os.Truncate(filepath.Join(f.snapshotDir(), stateFile), 3) },
	} {
		t.Run(name, func(t *testing.T) {
			f, cfg := newFolder(t)
			if fault, err := f.Check(true); fault != nil || err != nil {
				t.Fatal(fault, err)
			}
			must(t, harm(f))
			_ = f.StoreLog(command(61)) // it may fail, but must not panic
			if fault, err := f.Check(true); fault == nil || err != nil {
				t.Fatal(fault, err)
			}
			must(t, f.StoreLog(command(61)))
			want := content(&f.log, f.snapshot)
			must(t, f.Close())
			found, err := cfg.read()
			if got := content(&found.log, found.snapshots.newest); err != nil || got != want {
				t.Errorf("error %v, and it holds\n%s\nwant\n%s", err, got, want)
			}
		})
	}
}

// Wherever a replacement stops, the folder is lost or has all of the leader's snapshot, entries and term.
func TestReplaceStoppedAtEachWrite(t *testing.T) {
	leader, _ := newFolder(t)
	r, err := leader.Replacement()
	must(t, errors.Join(err, leader.Close(), r.Check("another")))
	if r.Check(node) == nil {
		t.Error("a node accepts a snapshot whose configuration names it")
	}
	for stop, stopped := 0, true; stopped; stop++ {
		old, cfg := newFolder(t)
		must(t, errors.Join(old.Close(), os.RemoveAll(old.snapshotDir())))
		writes := 0
		cfg.BeforeWrite = func(string) error {
			writes++
			if writes > stop {
				return os.ErrClosed
			}
			return nil
		}
		f, err := Replace(cfg, r)
		stopped = err != nil
		if !stopped {
			must(t, f.Close())
		}
		f, err = Open(cfg)
		if stopped && errors.Is(err, ErrLost) {
			continue
		}
		must(t, err)
		first, last := f.log.span()
		if _, voted := f.log.values[candidateKey]; voted || first != 5 || last != 20 || f.snapshot.index() != 20 || f.log.number(termKey) != 3 {
			t.Errorf("after %d writes the folder has %s", stop, content(&f.log, f.snapshot))
		}
		must(t, f.Close())
	}
}

// With 4,096 partitions, the State's history of transfers can take 7 MB. Watches still carry it, so a replacement must too.
func TestReplacementOfALargeStateFitsIntoAFrame(t *testing.T) {
	leader, _ := newFolder(t)
	r, err := leader.Replacement()
	must(t, errors.Join(err, leader.Close()))
	random := rand.New(rand.NewPCG(1, 1))
	for i := 0; len(r.State) < 7<<20; i++ {
		r.State = fmt.Appendf(r.State, `{"id":"%016x","kind":"move","partition":%d,"from":"%016x","to":"%016x","reason":"no progress","epoch":%d},`,
			random.Uint64(), i%4096, random.Uint64(), random.Uint64(), i)
	}
	sent, err := json.Marshal(r)
	must(t, err)
	if len(sent) > wire.MaxBody {
		t.Errorf("it has %d bytes", len(sent))
	}
	var got Replacement
	must(t, json.Unmarshal(sent, &got))
	if !bytes.Equal(got.State, r.State) || got.Snapshot.ID != r.Snapshot.ID || len(got.Entries) != len(r.Entries) {
		t.Error("it has changed on its way")
	}
	if json.Unmarshal(append(sent[:len(sent)/8*4+1:len(sent)/8*4+1], '"'), &got) == nil {
		t.Error("half of it was accepted")
	}
}
