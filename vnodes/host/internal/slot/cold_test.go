//go:build linux

package slot_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const coldRecords = 2000

// coldVnode fills its store on any command. A query reads the record that it names.
type coldVnode struct{ declined *atomic.Int32 }

func coldValue(key string) string { return strings.Repeat(key, 100) }

func (coldVnode) Command(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	for i := range coldRecords {
		tx.Put(fmt.Append(nil, i), []byte(coldValue(fmt.Sprint(i))))
	}
	return nil, nil
}

func (v coldVnode) Query(tx *vnodes.Tx, q []byte) ([]byte, error) {
	r, _ := tx.Record(q)
	if errors.Is(tx.Err(), storage.ErrWouldBlock) {
		v.declined.Add(1)
	}
	return r.Value, nil
}

type pureColdVnode struct{ coldVnode }

func (pureColdVnode) PureQueries() {}

func (pureColdVnode) Prompt([]byte) bool { return false }

// onDisk keeps the test's files out of tmpfs, where no read ever waits.
func onDisk(t *testing.T) { t.Setenv("RINGCORE_TEST_TMPFS", "") }

// Records that are not in the page cache are served. Only a pure query on the fast path is interrupted for them.
func TestColdReads(t *testing.T) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		onDisk(t)
		for _, pure := range []bool{false, true} {
			v := coldVnode{new(atomic.Int32)}
			w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode {
				if pure {
					return pureColdVnode{v}
				}
				return v
			})
			n.MustPut("a", "all")
			if err := n.Host.Load().Env.Disk.Flush(); err != nil {
				t.Fatal(err)
			}
			f, err := os.Open(n.SlotPath(hosttest.PartitionOf("a")))
			if err == nil {
				defer f.Close()
			}
			for i := 0; i < coldRecords && err == nil; i += 40 {
				err = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
				key := fmt.Sprint(i)
				if a := n.Ask(hosttest.Request(wire.OpRead, w.Ring(), "kv", "a", key)); a.Code != wire.OK || string(a.Body) != coldValue(key) {
					t.Fatalf("record %d: %v", i, a)
				}
			}
			switch declined := v.declined.Load(); {
			case err != nil:
				t.Fatal(err)
			case !pure && declined > 0:
				t.Errorf("%d queries that are not pure were interrupted", declined)
			case pure && declined == 0:
				t.Skip("no read had to wait on this file system")
			}
		}
	})
}

type promptColdVnode struct{ coldVnode }

func (promptColdVnode) Prompt([]byte) bool { return true }

// While reads wait for the disk, writes leave the connection's goroutine, whose other requests would wait too.
func TestWritesAreNotPromptWhileReadsWait(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		onDisk(t)
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return promptColdVnode{coldVnode{new(atomic.Int32)}} })
		n.MustPut("a", "all")
		m, write := n.Host.Load(), hosttest.Request(wire.OpEffect, w.Ring(), "kv", "a", "")
		v := hosttest.VnodeOf(m, hosttest.PartitionOf("a"))
		if err := m.Env.Disk.Flush(); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(n.SlotPath(hosttest.PartitionOf("a")))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		for i := range coldRecords {
			if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
				t.Fatal(err)
			}
			n.Ask(hosttest.Request(wire.OpRead, w.Ring(), "kv", "a", fmt.Sprint(i)))
			if prompt := v.Promptly(write); m.Env.Disk.ReadsWait() {
				if prompt {
					t.Error("a write is prompt")
				}
				w.Until("writes are prompt again without reads", func() bool { return v.Promptly(write) })
				return
			}
		}
		t.Skip("no read had to wait on this file system")
	})
}
