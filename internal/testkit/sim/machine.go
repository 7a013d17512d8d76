package sim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// Machine is a host with an address, a disk and a wall clock.
type Machine struct {
	world *World
	name  string
	ip    netip.Addr
	skew  atomic.Int64 // of the wall clock, in nanoseconds

	// The rest is guarded by world.mu.
	place    int
	dir      string
	disk     Disk
	device   device
	process  *Process // nil if none runs
	off      bool     // it has no power, so it does not even refuse connections
	paused   bool
	stutter  *time.Timer   // of its next pause or run; nil unless it stutters
	changed  chan struct{} // closed and replaced when paused, disk or process changes
	nextPort uint16
	sent     Traffic
	conns    map[*conn]struct{} // ends of connections, while they may have something to send or receive
}

// Name is what the machine was made with.
func (m *Machine) Name() string { return m.name }

// Addr returns the machine's address with a port.
func (m *Machine) Addr(port uint16) string { return netip.AddrPortFrom(m.ip, port).String() }

// Dir is the machine's data directory. It has another path after each PowerOff, Crash and Wipe.
func (m *Machine) Dir() string {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	return m.dir
}

// Traffic counts writes to sockets.
type Traffic struct{ Writes, Bytes int }

func (t *Traffic) add(bytes int) {
	t.Writes++
	t.Bytes += bytes
}

// Sent returns what the machine's processes have written to their sockets.
func (m *Machine) Sent() Traffic {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	return m.sent
}

// Now reads the machine's wall clock.
func (m *Machine) Now() time.Time { return time.Now().Add(time.Duration(m.skew.Load())).Round(0) }

// SetClock sets the wall clock ahead of the true time by skew, or behind it if that is negative.
func (m *Machine) SetClock(skew time.Duration) { m.skew.Store(int64(skew)) }

// Start switches the machine on if it is off, and returns its process: a new one if none runs.
func (m *Machine) Start() *Process {
	w := m.world
	w.mu.Lock()
	defer w.mu.Unlock()
	if m.process == nil {
		m.process = newProcess(m)
		m.off = false
		m.releaseBothWays()
	}
	return m.process
}

// Pause holds back all that the process sends, receives and commits, as SIGSTOP would, until Resume.
func (m *Machine) Pause() { m.setPaused(true) }

// Resume ends a Pause or Stutter.
func (m *Machine) Resume() { m.setPaused(false) }

func (m *Machine) setPaused(on bool) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	m.endStutter()
	m.pause(on)
}

// Stutter pauses the machine for one time and lets it run for another, over and over, until Heal or the end of its
// process.
func (m *Machine) Stutter(paused, running time.Duration) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	m.endStutter()
	var toggle *time.Timer
	toggle = time.AfterFunc(time.Nanosecond, func() {
		m.world.mu.Lock()
		defer m.world.mu.Unlock()
		if m.stutter != toggle {
			return
		}
		m.pause(!m.paused)
		if m.paused {
			toggle.Reset(paused)
		} else {
			toggle.Reset(running)
		}
	})
	m.stutter = toggle
}

// PowerOff ends the process without a word to its peers. Of what it has not synced, a random part is lost.
//
// The code that ran in it goes on, with sockets and files that fail, and must be shut down by the caller. The
// function returned deletes the directory that it used.
func (m *Machine) PowerOff() (cleanUp func()) { return m.end(true) }

// Crash is PowerOff for the process alone, as by kill -9: its connections are reset, and no write is lost.
func (m *Machine) Crash() (cleanUp func()) { return m.end(false) }

func (m *Machine) end(powerFailure bool) (cleanUp func()) {
	w := m.world
	w.mu.Lock()
	p := m.process
	old := m.dir
	m.process = nil
	m.off = m.off || powerFailure
	m.endStutter()
	if p != nil {
		p.closeSockets()
	}
	w.mu.Unlock()
	if p == nil {
		return func() {}
	}
	time.Sleep(time.Nanosecond) // ends when all goroutines wait, so no file is being written during the copy
	image := w.newDir(m.name)
	if err := p.files.freeze(old, image, powerFailure); err != nil {
		w.t.Errorf("copy the disk of %s: %v", m.name, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	m.dir = image
	m.paused = false
	m.notify()
	return func() { _ = os.RemoveAll(filepath.Dir(old)) } // else it goes with the world's directory
}

// Wipe gives the machine an empty disk. The code that used the old one must have stopped.
func (m *Machine) Wipe() {
	m.Crash()()
	dir := m.world.newDir(m.name)
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	m.dir = dir
}

// awaitRunning waits while the machine is paused.
func (m *Machine) awaitRunning(ctx context.Context) error {
	for {
		m.world.mu.Lock()
		paused := m.paused
		changed := m.changed
		m.world.mu.Unlock()
		if !paused {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// The methods below need world.mu.

func (m *Machine) pause(on bool) {
	m.paused = on
	m.notify()
	m.releaseBothWays()
}

func (m *Machine) endStutter() {
	if m.stutter != nil {
		m.stutter.Stop()
		m.stutter = nil
	}
}

func (m *Machine) notify() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// release sends what the machine's connections have held back, where their link allows it now.
func (m *Machine) release() {
	for c := range m.conns {
		c.transmit()
	}
}

// releaseBothWays is release for the machine and its peers.
func (m *Machine) releaseBothWays() {
	for c := range m.conns {
		c.peer.transmit()
		c.transmit()
	}
}

// freeze fails all later operations, and copies the directory from to the new one to. After a power failure
// the copy lacks a random number of the newest writes and name changes that were not synced.
func (d *files) freeze(from, to string, powerFailure bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.frozen = true
	if err := copyDir(from, to); err != nil || !powerFailure {
		return err
	}
	w := d.machine.world
	inCopy := func(path string) string { return to + strings.TrimPrefix(path, from) }
	var errs []error
	for path, u := range d.written {
		if u != nil && (u.commit != nil || len(u.writes) > 0) {
			errs = append(errs, u.damage(w, inCopy(path)))
		}
	}
	for _, change := range slices.Backward(d.names[w.upTo(len(d.names)):]) {
		for path, link := range change {
			errs = append(errs, restore(inCopy(path), link))
		}
	}
	return errors.Join(errs...)
}

// damage undoes some of the writes in the file at path, and adds the first bytes of a commit under way.
func (u *unsynced) damage(w *World, path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) { // it was deleted with its directory
		return nil
	} else if err != nil {
		return err
	}
	var errs []error
	for _, undo := range slices.Backward(u.writes[w.upTo(len(u.writes)):]) {
		_, err := f.WriteAt(undo.data, undo.at)
		errs = append(errs, err, f.Truncate(undo.size))
	}
	if c := u.commit; c != nil {
		written := []int{0, w.upTo(len(c.data)), len(c.data)}[w.upTo(2)]
		_, err := f.WriteAt(c.data[:written], c.at)
		errs = append(errs, err)
	}
	return errors.Join(append(errs, f.Close())...)
}

// restore makes path a copy of the file at link, or removes it if link is empty.
func restore(path, link string) error {
	if link == "" {
		return os.RemoveAll(path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return copyFile(link, path)
}

// keep returns a hard link to the file at path, outside its directory; "" if there is no such file.
func (w *World) keep(path string) (link string, err error) {
	w.mu.Lock()
	link = filepath.Join(w.dir, fmt.Sprintf("link-%x", w.rand.Uint64()))
	w.mu.Unlock()
	if err = os.Link(path, link); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return link, err
}

// forget removes the links of c.
func (c nameChange) forget() {
	for _, link := range c {
		if link != "" {
			_ = os.Remove(link) // else it goes with the world's directory
		}
	}
}

// upTo draws a number from 0 to n.
func (w *World) upTo(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rand.IntN(n + 1)
}

// copyDir copies a directory with the permissions that a node gives its files. It need not exist. In place of a symbolic
// link, the copy has what that leads to.
func copyDir(from, to string) error {
	return system.Walk(from, func(path string, e fs.DirEntry) error {
		if e.IsDir() {
			return os.MkdirAll(to+strings.TrimPrefix(path, from), 0o700)
		}
		return copyFile(path, to+strings.TrimPrefix(path, from))
	})
}

func copyFile(from, to string) error {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return errors.Join(err, src.Close())
	}
	_, err = dst.ReadFrom(src)
	return errors.Join(err, src.Close(), dst.Close())
}
