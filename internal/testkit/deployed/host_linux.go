package deployed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// The addresses are from the range for benchmarks, and exist only inside a World.
const (
	subnet   = "198.18.0.0/16"
	routerIP = "198.18.0.1"
)

// Host is a network namespace with a link to the router.
type Host struct {
	IP string

	name      string
	resolver  string // lines of resolv.conf besides the server
	link      string // the router's end
	namespace *os.File
}

func (w *World) newIP() string {
	w.addresses++
	return fmt.Sprintf("198.18.%d.%d", 1+w.addresses/250, 1+w.addresses%250)
}

// NewHost adds a host that belongs to no deployment.
func (w *World) NewHost(name string) *Host {
	h := &Host{name: name, IP: w.newIP()}
	h.link = fmt.Sprint("host", w.addresses)
	w.must(onOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		h.namespace, err = os.Open("/proc/thread-self/ns/net")
		return err
	}))
	w.must(ip(
		fmt.Sprintf("link add %s type veth peer name eth0 netns /proc/1/fd/%d", h.link, h.namespace.Fd()),
		"link set "+h.link+" up",
		"route add "+h.IP+" dev "+h.link+" src "+routerIP))
	w.must(h.inside(func() error {
		return ip("link set lo up", "address add "+h.IP+" peer "+routerIP+" dev eth0", "link set eth0 up", "route add "+subnet+" via "+routerIP)
	}))
	return h
}

// unplug has the router drop all packets for the host, without an answer.
func (h *Host) unplug() error { return ip("link delete " + h.link) }

// inside runs f so that its sockets and processes belong to the host.
func (h *Host) inside(f func() error) error {
	return onOwnThread(func() error {
		if err := errors.Join(unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET), unix.Unshare(unix.CLONE_NEWUTS)); err != nil {
			return err
		}
		if err := unix.Sethostname([]byte(h.name)); err != nil {
			return err
		}
		return f()
	})
}

// Dial connects from the host to IP:PORT.
func (h *Host) Dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	err = h.inside(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// onOwnThread runs f on a thread that is never used again, so f may change its namespaces.
func onOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

func ip(commands ...string) error { return feed(commands, "ip", "-batch", "-") }

// feed runs a program with lines as its input.
func feed(lines []string, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", program, lines, err, out)
	}
	return nil
}
