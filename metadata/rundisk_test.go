package metadata

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
)

func noRoom(err error) error { return &os.PathError{Op: "write", Path: "log.bolt", Err: err} }

// failWith is a disk whose writes all fail.
func failWith(err error) func(*sim.Disk) {
	return func(d *sim.Disk) { d.Fault = func(_, _ string) error { return err } }
}

// openRunDisk is the disk of a run that ends with the test, or when end is called.
func openRunDisk(t *testing.T, c *cluster) (d *runDisk, m *sim.Machine, end context.CancelFunc) {
	ctx, end := context.WithCancel(t.Context())
	m = c.machine(nodeID("n1"))
	d = newRunDisk(ctx, t.Context(), raft.NewInmemStore(), 20*time.Millisecond, slog.New(slog.DiscardHandler))
	d.before = func() error { return m.Start().AwaitWrite("log.bolt") }
	t.Cleanup(d.wait)
	return d, m, end
}

func entry(index, term uint64) *raft.Log { return &raft.Log{Index: index, Term: term} }

// TestRunEndsWithAFailedWrite: nothing is written behind a write of the log that hangs, finds no
// room or fails otherwise. What hung or found no room is written all the same.
func TestRunEndsWithAFailedWrite(t *testing.T) {
	for name, x := range map[string]struct {
		fault func(*sim.Disk)
		want  error
		last  uint64 // on the disk, then
	}{
		"hangs":       {hang, errHungDisk, 4},
		"full":        {fill, syscall.ENOSPC, 4},
		"cannot grow": {failWith(errors.New("file resize error: " + noRoom(syscall.ENOSPC).Error())), syscall.ENOSPC, 4}, // as bbolt says it
		"broken":      {failWith(syscall.EIO), syscall.EIO, 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *cluster) {
				d, m, _ := openRunDisk(t, c)
				if err := d.StoreLogs([]*raft.Log{entry(1, 1), entry(2, 1)}); err != nil {
					t.Fatal(err)
				}
				m.SetDisk(x.fault)
				if err := d.StoreLogs([]*raft.Log{entry(3, 1), entry(4, 1)}); !errors.Is(err, x.want) {
					t.Errorf("it says %v, want %v", err, x.want)
				}
				<-d.over
				m.HealDisk()
				if err := d.StoreLog(entry(5, 2)); !errors.Is(err, errRunOver) {
					t.Errorf("the next write: %v", err)
				}
				if err := d.DeleteRange(1, 2); !errors.Is(err, errRunOver) {
					t.Errorf("entries are deleted: %v", err)
				}
				d.wait()
				if last, err := d.LastIndex(); last != x.last || err != nil {
					t.Errorf("the last entry is %d, %v, want %d", last, err, x.last)
				}
			})
		})
	}
}

// TestRaftWaitsForRoom: it does not panic when it cannot write down its term.
func TestRaftWaitsForRoom(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		d, m, _ := openRunDisk(t, c)
		m.SetDisk(fill)
		began := time.Now()
		time.AfterFunc(time.Second, m.HealDisk)
		if err := d.SetUint64([]byte("CurrentTerm"), 7); err != nil || time.Since(began) < time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		began = time.Now()
		if err := d.SetUint64([]byte("CurrentTerm"), 7); err != nil || time.Since(began) > 0 {
			t.Errorf("what is there was written again: %v", err)
		}
	})
}

// TestTermThatCannotBeWritten: raft hears neither that it is written nor that it is not; its
// goroutine ends with the run.
func TestTermThatCannotBeWritten(t *testing.T) {
	for name, fault := range map[string]error{"no room": noRoom(syscall.EDQUOT), "broken": syscall.EIO} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *cluster) {
				d, m, end := openRunDisk(t, c)
				m.SetDisk(failWith(fault))
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					_ = d.SetUint64([]byte("CurrentTerm"), 7)
					t.Error("it has returned")
				}()
				select {
				case <-ended:
					t.Fatal("it does not wait")
				case <-time.After(time.Second):
				}
				if d.isOver() == system.IsDiskFull(fault) {
					t.Errorf("the run is over: %t", d.isOver())
				}
				end()
				<-ended
			})
		})
	}
}
