package handoff_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// proposing begins a move of crashP, and returns when its source has proposed the commit, which
// takes place when release is closed.
func proposing(w *hosttest.World) (s journal.Session, release chan struct{}) {
	reached, release := make(chan struct{}), make(chan struct{})
	w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate {
		close(reached)
		<-release
		return hosttest.Applied
	})
	s = w.Begin(hosttest.Move(crashP, 0, 1, 2))
	<-reached
	return s, release
}

// The target crashes while it stages: the transfer begins anew.
func TestTargetCrashesWhileStaging(t *testing.T) {
	for name, meant := range map[string]func(*hosttest.Passing) bool{
		"mid-fold": func(f *hosttest.Passing) bool { return f.N == 5 },
		"ready":    func(f *hosttest.Passing) bool { return f.Ready() },
	} {
		hosttest.Subtest(t, name, func(t *testing.T) {
			w, a, b := crashWorld(t)
			reached := stopAt(w, meant)
			s := w.Begin(hosttest.Move(crashP, 0, 1, 2))
			<-reached
			b.Crash()
			a.Filled(crashP, crashRecords)
			b.Start()
			w.Committed(s)
			w.Settled()
			b.Filled(crashP, crashRecords)
		})
	}
}

// The target crashes between READY and its activation, and comes back before or
// after the commit, with metadata of before or after it.
func TestTargetCrashesReady(t *testing.T) {
	testenv.Long(t)
	for name, c := range map[string]struct {
		commitFirst, old, forgotten bool
	}{
		"back before the commit":                      {},
		"back after the commit":                       {commitFirst: true},
		"back with old metadata":                      {commitFirst: true, old: true},
		"back when the session is remembered no more": {commitFirst: true, forgotten: true},
	} {
		hosttest.Subtest(t, name, func(t *testing.T) {
			w, a, b := crashWorld(t)
			s, release := proposing(w)
			w.SetFate(nil)
			b.Crash()
			before := w.State()
			if c.commitFirst {
				close(release)
				w.Committed(s)
			}
			if c.forgotten {
				w.Forget()
			}
			if c.old {
				b.StartAt(before)
				b.View.Load().Learn(w.State())
			} else {
				b.Start()
			}
			if !c.commitFirst {
				b.MustRefuse(hosttest.KeyIn(crashP, 0), wire.Moved)
				close(release)
				w.Committed(s)
			}
			w.Settled()
			b.Filled(crashP, crashRecords)
			a.MustRefuse(hosttest.KeyIn(crashP, 0), wire.Moved)
		})
	}
}

// endedStream is one whose other end has gone.
type endedStream struct{}

func (endedStream) ReadFrame() (wire.Frame, error)        { return wire.Frame{}, io.EOF }
func (endedStream) WriteFrame(*wire.Header, []byte) error { return nil }
func (endedStream) Flush() error                          { return nil }
func (endedStream) SetDeadline(time.Time) error           { return nil }
func (endedStream) Close() error                          { return nil }

// The first frame of an earlier attempt arrives when the source has proposed: the target
// keeps what it is ready with.
func TestLateOpenOfReadySession(t *testing.T) {
	for _, resume := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("resume ", resume), func(t *testing.T) {
			w, _, b := crashWorld(t)
			s, release := proposing(w)
			body, err := json.Marshal(transfer.Opening{Mode: transfer.ModeStage, Session: s, Services: []string{"kv"}, Resume: resume})
			if err != nil {
				t.Fatal(err)
			}
			h := wire.Header{Kind: wire.KindRequest, Op: wire.OpHandoff, ID: 1, Partition: crashP, Gen: uint64(s.Gen), Epoch: uint64(w.Ring().Epoch)}
			b.Host.Load().ServeStream(t.Context(), endedStream{}, wire.Frame{Header: h, Body: body})
			close(release)
			w.Committed(s)
			b.Filled(crashP, crashRecords)
			w.Settled()
		})
	}
}

// The target crashes in the middle of its activation: with the file still staged
// and marked as the slot's, or renamed and the note still there.
func TestTargetCrashesInActivation(t *testing.T) {
	for _, renamed := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("renamed ", renamed), func(t *testing.T) {
			w, _, b := crashWorld(t)
			w.Do(hosttest.Move(crashP, 0, 1, 2))
			b.Crash()
			rewind(t, b, renamed)
			b.Start()
			w.Settled()
			b.Filled(crashP, crashRecords)
		})
	}
}

// The target serves before the note of the session has gone: a crash in between leaves
// what was written since where it is, also with metadata of before.
func TestTargetCrashesBeforeNoteIsDeleted(t *testing.T) {
	for _, old := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("old metadata ", old), func(t *testing.T) {
			w, _, b := crashWorld(t)
			before := w.State()
			w.Do(hosttest.Move(crashP, 0, 1, 2))
			b.MustPut(hosttest.KeyIn(crashP, 1000), "written since")
			b.Crash()
			rewind(t, b, true)
			if old {
				b.StartAt(before)
			} else {
				b.Start()
			}
			w.Settled()
			b.Filled(crashP, crashRecords)
			b.MustGet(hosttest.KeyIn(crashP, 1000), "written since")
			w.Until("the note is gone", func() bool {
				_, noted, err := b.Host.Load().Env.Journal.Session("s001")
				return !noted && err == nil
			})
		})
	}
}

// An empty slot would be made empty again by the next start: its note has gone before
// the gate opens.
func TestEmptyHandoffDeletesNoteFirst(t *testing.T) {
	for records, want := range map[int64]bool{0: true, 1: false} {
		n := journal.SessionNote{Digests: map[string]storage.Digest{"kv": {Records: records}, "other": {Records: 7}}}
		if got := n.BringsEmpty(); got != want {
			t.Errorf("%d records: %v", records, got)
		}
	}
}

// rewind takes the files of a node that has activated session s001 back to the
// middle of that.
func rewind(t *testing.T, n *hosttest.Node, renamed bool) {
	t.Helper()
	j, err := journal.Open(filepath.Join(n.Dir(), "journal.bolt"))
	if err != nil {
		t.Fatal(err)
	}
	note := journal.SessionNote{
		Session: journal.Session{ID: "s001", Step: hosttest.Move(crashP, 0, 1, 2), Gen: 1}, State: journal.NoteReady,
		Digests: map[string]storage.Digest{"kv": {Records: crashRecords}},
	}
	if err := j.PutSession(note); err != nil {
		t.Fatal(err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if renamed {
		return
	}
	svc := &service.Service{Service: vnodes.Service{Name: "kv"}}
	if err := os.Rename(filepath.Join(n.Dir(), svc.File(crashP)), filepath.Join(n.Dir(), svc.StagingFile(crashP, "s001"))); err != nil {
		t.Fatal(err)
	}
}

// The staged file has vanished: the slot does not become an empty one.
func TestStagedFileLost(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, _, b := crashWorld(t)
		w.Do(hosttest.Move(crashP, 0, 1, 2))
		b.Crash()
		rewind(t, b, false)
		if err := os.Remove(filepath.Join(b.Dir(), service.Bare("kv", 0).StagingFile(crashP, "s001"))); err != nil {
			t.Fatal(err)
		}
		for range 2 { // the next start knows it too
			b.Start()
			b.MustRefuse(hosttest.KeyIn(crashP, 0), wire.Unavailable)
			b.Crash()
		}
		if err := os.RemoveAll(b.Dir()); err != nil { // nothing for the world to find fault with
			t.Fatal(err)
		}
	})
}

// A target that has activated its slot and served writes comes back with the
// metadata of before: as soon as it has the newer one again, it serves what it has.
func TestTargetCrashesAfterActivation(t *testing.T) {
	for _, records := range []int{0, crashRecords} {
		hosttest.Subtest(t, fmt.Sprint("records ", records), func(t *testing.T) {
			w := hosttest.NewWorld(t, 2, 1, hosttest.SmallChunks)
			w.GuardOwners()
			b := w.Node(2)
			w.Node(1).Fill(crashP, records)
			before := w.State()
			w.Do(hosttest.Move(crashP, 0, 1, 2))
			b.MustPut(hosttest.KeyIn(crashP, 1000), "written since")
			b.Crash()
			b.StartAt(before)
			w.Settled()
			b.Filled(crashP, records)
			b.MustGet(hosttest.KeyIn(crashP, 1000), "written since")
		})
	}
}

// A session was aborted while its ready target was down, and another one moved the
// partition to the same node: what the first one staged stays out.
func TestAbortedStagingIsNotInstalled(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("forgotten ", forgotten), func(t *testing.T) {
			w, a, b := crashWorld(t)
			asked := w.Proposals(hosttest.LostBefore)
			w.Begin(hosttest.Move(crashP, 0, 1, 2))
			<-asked
			b.Crash()
			w.Abort("s001")
			w.SetFate(nil)
			a.MustPut(hosttest.KeyIn(crashP, 0), "newer")
			s := w.Begin(hosttest.Move(crashP, 0, 1, 2))
			if forgotten {
				w.Forget()
			}
			b.Start()
			w.Until("moved", func() bool { return w.Ring().Owner(crashP) == b.ID })
			b.MustGet(hosttest.KeyIn(crashP, 0), "newer")
			b.Crash() // with whatever notes are left
			if forgotten {
				w.Forget()
			}
			b.Start()
			w.Settled()
			b.MustGet(hosttest.KeyIn(crashP, 0), "newer")
			_ = s
		})
	}
}

// A slot was added and filled while its node had the metadata of that from its start. Then
// the node comes back with older metadata: it does not take the slot for one that it never got.
func TestFilledSlotWithOlderMetadata(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 1, hosttest.SmallChunks, func(n *hosttest.Node) { n.Services = []vnodes.Service{hosttest.Service("kv", 3)} })
		a, b := w.Node(1), w.Node(2)
		a.Fill(crashP, crashRecords)
		before := w.State()
		b.Crash()
		s := w.Begin(hosttest.Add(crashP, 1, 2))
		b.Start()
		w.Committed(s)
		w.Settled()
		b.Crash()
		b.StartAt(before)
		b.View.Load().Learn(w.State())
		w.Settled()
		b.Filled(crashP, crashRecords)
	})
}
