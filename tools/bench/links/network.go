//go:build linux

package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	places = 3
	far    = 2
	mbit   = 1_000_000 / 8
)

func address(place, port int) string { return fmt.Sprintf("10.69.0.%d:%d", place+1, port) }

// network relays IP packets between a TUN device in each namespace. So it needs no netem, and TCP is the kernel's.
type network struct {
	spaces           []*namespace
	links            [places][places]link
	lines            [places]line
	readers, writers sync.WaitGroup
}

// shape is what a link does to packets. One with a rate also loses some, and queues one round trip's worth.
type shape struct {
	trip time.Duration
	rate int // bytes a second; 0 for no limit
}

// link is one direction between two places.
type link struct {
	shape     atomic.Pointer[shape]
	packets   chan packet
	line      *line
	delivered atomic.Int64
}

// line is the way into a place. The rate is for all that arrives there, so that two leaders get no more than one.
type line struct {
	mu     sync.Mutex
	freeAt time.Time // when all that is queued has left
}

type packet struct {
	data []byte
	due  time.Time
}

func (n *network) open() error {
	devices, err := net.Interfaces()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(devices, func(d net.Interface) bool { return d.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }) {
		return errors.New("this needs a network namespace of its own: run make bench NAME=links")
	}
	for place := range places {
		space := newNamespace()
		n.spaces = append(n.spaces, space)
		if err := space.do(func() error { return space.setUp(place) }); err != nil {
			return fmt.Errorf("set up a namespace, which needs root and /dev/net/tun: %w", err)
		}
	}
	n.reshape(shape{}, shape{})
	for from := range places {
		for to := range places {
			l := &n.links[from][to]
			l.line = &n.lines[to]
			l.packets = make(chan packet, 1<<14)
			n.writers.Go(func() { l.deliver(n.spaces[to].device) })
		}
		n.readers.Go(func() { n.relay(from) })
	}
	return nil
}

// reshape sets the links between the first two places, and those of the far one.
func (n *network) reshape(near, distant shape) {
	for from := range places {
		for to := range places {
			s := &near
			if from == far || to == far {
				s = &distant
			}
			n.links[from][to].shape.Store(s)
		}
	}
}

// received returns the bytes that have reached some places, with the headers of IP and TCP.
func (n *network) received(at ...int) (total int64) {
	for from := range places {
		for _, to := range at {
			total += n.links[from][to].delivered.Load()
		}
	}
	return total
}

// relay passes on what one place sends, until its device is closed.
func (n *network) relay(from int) {
	const ipHeader = 20 // ends with the destination
	for to := range places {
		defer close(n.links[from][to].packets)
	}
	buffer := make([]byte, 1<<16)
	for {
		size, err := n.spaces[from].device.Read(buffer)
		if err != nil {
			return
		}
		isIPv4 := size >= ipHeader && buffer[0]>>4 == 4
		if to := buffer[ipHeader-1] - 1; isIPv4 && to < places {
			n.links[from][to].send(buffer[:size])
		}
	}
}

func (l *link) send(data []byte) {
	s := l.shape.Load()
	leaves, taken := l.line.queue(len(data), s)
	if taken {
		l.packets <- packet{bytes.Clone(data), leaves.Add(s.trip / 2)}
	}
}

func (l *line) queue(size int, s *shape) (leaves time.Time, taken bool) {
	now := time.Now()
	if s.rate == 0 {
		return now, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	queued := max(l.freeAt.Sub(now), 0)
	if queued > s.trip || 100*rand.Float64() < *loss {
		return now, false
	}
	l.freeAt = now.Add(queued + time.Duration(size)*time.Second/time.Duration(s.rate))
	return l.freeAt, true
}

func (l *link) deliver(device *os.File) {
	for p := range l.packets {
		time.Sleep(time.Until(p.due))
		written, _ := device.Write(p.data) // a failure is a lost packet
		l.delivered.Add(int64(written))
	}
}

func (n *network) close() {
	for _, space := range n.spaces {
		_ = space.device.Close()
		close(space.work)
		space.thread.Wait()
	}
	n.readers.Wait()
	n.writers.Wait()
}

// namespace is a thread in a network namespace. The processes that it starts are in that namespace too.
type namespace struct {
	work   chan func()
	thread sync.WaitGroup
	device *os.File
}

// The main thread cannot end, so it must never enter a namespace.
func init() { runtime.LockOSThread() }

func newNamespace() *namespace {
	s := &namespace{work: make(chan func())}
	s.thread.Go(func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		for f := range s.work {
			f()
		}
	})
	return s
}

func (s *namespace) do(f func() error) error {
	done := make(chan error)
	s.work <- func() { done <- f() }
	return <-done
}

// setUp creates the device. The route asks for Linux's usual congestion control, whatever this machine prefers.
func (s *namespace) setUp(place int) error {
	if place > 0 {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
	}
	request, err := unix.NewIfreq("relay")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return errors.Join(err, unix.Close(fd))
	}
	s.device = os.NewFile(uintptr(fd), "relay")
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = bytes.NewReader(fmt.Appendf(nil, `link set lo up
		link set relay txqueuelen 10000 up
		address add 10.69.0.%d/32 dev relay
		route add 10.69.0.0/24 dev relay congctl cubic
`, place+1))
	ip.Stderr = os.Stderr
	return ip.Run()
}
