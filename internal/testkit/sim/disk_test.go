package sim

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// withFile is a running machine whose disk has one durable file, "f", that holds "old".
type withFile struct {
	*Machine
	fs vfs.FS
	f  vfs.File
}

func newWithFile(t *testing.T, w *World) withFile {
	m := withFile{Machine: w.NewMachine("m")}
	m.fs = m.Start().Files()
	check(m.fs.MakeDir(m.Dir()))
	m.f = must(m.fs.Create(m.path("f"), 0))
	t.Cleanup(func() { _ = m.f.Close() })
	m.write("old", 0)
	check(errors.Join(m.f.Sync(), m.fs.SyncDir(m.Dir())))
	return m
}

func check(err error) { must(0, err) }

func (m withFile) path(name string) string     { return filepath.Join(m.Dir(), name) }
func (m withFile) write(text string, at int64) { must(m.f.WriteAt([]byte(text), at)) }

// contents lists the machine's files as "name=content".
func (m withFile) contents() string {
	var all []string
	for _, e := range must(os.ReadDir(m.Dir())) {
		all = append(all, e.Name()+"="+string(must(os.ReadFile(m.path(e.Name())))))
	}
	return strings.Join(all, " ")
}

func TestWhatSurvives(t *testing.T) {
	testenv.Long(t)
	replace := func(m withFile) {
		g := must(m.fs.Create(m.path("g"), 0))
		must(g.WriteAt([]byte("new"), 0))
		check(errors.Join(g.Sync(), g.Close(), m.fs.Rename(m.path("g"), m.path("f"))))
	}
	for name, c := range map[string]struct {
		do           func(m withFile)
		crash        string
		powerFailure []string // all that may be found, and each is
	}{
		"writes":           {func(m withFile) { m.write("N", 0); m.write("er", 3) }, "f=Nlder", []string{"f=Nld", "f=Nlder", "f=old"}},
		"a synced write":   {func(m withFile) { m.write("new", 0); check(m.f.Sync()) }, "f=new", []string{"f=new"}},
		"a commit":         {func(m withFile) { check(m.f.Commit(nil, []byte("new"), 0)) }, "f=new", []string{"f=new"}},
		"a removal":        {func(m withFile) { check(m.fs.Remove(m.path("f"))) }, "", []string{"", "f=old"}},
		"a rename":         {replace, "f=new", []string{"f=new", "f=old", "f=old g=new"}},
		"a durable rename": {func(m withFile) { replace(m); check(m.fs.SyncDir(m.Dir())) }, "f=new", []string{"f=new"}},
		"a commit under way": {func(m withFile) {
			m.SetDisk(func(d *Disk) { d.Hung = true })
			go m.f.Commit(nil, []byte("NE"), 0) //nolint:errcheck // it fails with the process
			time.Sleep(time.Second)
		}, "f=old", []string{"f=NEd", "f=Nld", "f=old"}},
	} {
		Run(t, 1, func(t *testing.T, w *World) {
			after := func(end func(*Machine) func()) string {
				m := newWithFile(t, w)
				c.do(m)
				end(m.Machine)()
				if _, err := m.f.WriteAt([]byte("late"), 0); err == nil {
					t.Errorf("%s: a process that has ended can write", name)
				}
				return m.contents()
			}
			if got := after((*Machine).Crash); got != c.crash {
				t.Errorf("%s, then a crash: %q, want %q", name, got, c.crash)
			}
			found := map[string]bool{}
			for range 60 {
				found[after((*Machine).PowerOff)] = true
			}
			if got := slices.Sorted(maps.Keys(found)); !slices.Equal(got, c.powerFailure) {
				t.Errorf("%s, then a power failure: %q, want %q", name, got, c.powerFailure)
			}
		})
	}
}

func TestCommitWaits(t *testing.T) {
	for name, hold := range map[string]func(m *Machine){
		"a pause":     (*Machine).Pause,
		"a hung disk": func(m *Machine) { m.SetDisk(func(d *Disk) { d.Hung = true }) },
	} {
		Run(t, 1, func(t *testing.T, w *World) {
			m, began := newWithFile(t, w), time.Now()
			hold(m.Machine)
			time.AfterFunc(time.Minute, w.Heal)
			if check(m.f.Commit(nil, []byte("new"), 0)); time.Since(began) != time.Minute {
				t.Errorf("%s of a minute held a commit for %v", name, time.Since(began))
			}
		})
	}
}

func TestFullAndFailingDisk(t *testing.T) {
	Run(t, 1, func(t *testing.T, w *World) {
		m := newWithFile(t, w)
		m.SetDisk(func(d *Disk) { d.Free = 0 })
		m.write("new", 0) // its space is allocated
		_, grow := m.f.WriteAt([]byte("more"), 3)
		_, create := m.fs.Create(m.path("g"), 0)
		for _, err := range []error{grow, create, m.Start().AwaitWrite("raft")} {
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("on a full disk: %v", err)
			}
		}
		m.SetDisk(func(d *Disk) { d.Fault = func(string, string) error { return syscall.EIO } })
		if err := m.fs.Remove(m.path("f")); !errors.Is(err, syscall.EIO) || m.contents() != "f=new" {
			t.Errorf("a removal that fails: %v, and it leaves %q", err, m.contents())
		}
	})
}
