package sim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// pair is two machines that listen on port 1, and a connection that a has dialled.
type pair struct {
	*testing.T
	w        *World
	a, b     *Machine
	atA, atB net.Conn
}

func runPair(t *testing.T, f func(p pair)) {
	Run(t, testenv.Rand(t).Uint64(), func(t *testing.T, w *World) {
		p := pair{T: t, w: w, a: w.NewMachine("a"), b: w.NewMachine("b")}
		must(p.a.Start().Listen(t.Context(), p.a.Addr(1)))
		ln := must(p.b.Start().Listen(t.Context(), p.b.Addr(1)))
		p.atA = must(p.a.Start().Dial(t.Context(), p.b.Addr(1)))
		p.atB = must(ln.Accept())
		f(p)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// wantRead checks what a read returns within a time.
func (p pair) wantRead(c net.Conn, within time.Duration, want string, wantErr error) {
	p.Helper()
	b := make([]byte, 100)
	_ = c.SetReadDeadline(time.Now().Add(within))
	if n, err := c.Read(b); string(b[:n]) != want || !errors.Is(err, wantErr) {
		p.Errorf("read %q, %v; want %q, %v", b[:n], err, want, wantErr)
	}
}

func (p pair) wantSilence(c net.Conn, length time.Duration) {
	p.Helper()
	p.wantRead(c, length, "", os.ErrDeadlineExceeded)
}

func (p pair) wantDial(from, to *Machine, want error) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), 5*time.Second)
	defer cancel()
	if _, err := from.Start().Dial(ctx, to.Addr(1)); !errors.Is(err, want) {
		p.Errorf("%s dials %s: %v, want %v", from.name, to.name, err, want)
	}
}

func send(c net.Conn, text string) { must(io.WriteString(c, text)) }

func TestStreamIsOrderedDespiteLoss(t *testing.T) {
	runPair(t, func(p pair) {
		p.w.SetLink(p.a, p.b, Link{Delay: 10 * time.Millisecond, Loss: 0.3})
		var want []byte
		began := time.Now()
		for i := range byte(200) {
			want = append(want, i)
			must(p.atA.Write([]byte{i}))
		}
		_ = p.atA.(*conn).CloseWrite()
		if got := must(io.ReadAll(p.atB)); !bytes.Equal(got, want) || time.Since(began) < firstRetry {
			p.Errorf("after %v: %v", time.Since(began), got)
		}
		send(p.atB, "still open")
		p.wantRead(p.atA, time.Millisecond, "still open", nil)
	})
}

func TestDeadlines(t *testing.T) {
	runPair(t, func(p pair) {
		began := time.Now()
		time.AfterFunc(time.Second, func() { _ = p.atB.SetReadDeadline(began.Add(3 * time.Second)) })
		if p.wantSilence(p.atB, time.Hour); time.Since(began) != 3*time.Second {
			p.Errorf("a deadline that was moved to 3 s ended the read after %v", time.Since(began))
		}
		send(p.atA, "x")
		p.wantRead(p.atB, time.Millisecond, "x", nil)
		time.AfterFunc(time.Second, func() { _ = p.atB.Close() })
		p.wantRead(p.atB, time.Hour, "", net.ErrClosed)
	})
}

func TestWriterWaitsForReader(t *testing.T) {
	runPair(t, func(p pair) {
		_ = p.atA.SetWriteDeadline(time.Now().Add(time.Minute))
		if n, err := p.atA.Write(make([]byte, connBuffer+10)); n != connBuffer || !errors.Is(err, os.ErrDeadlineExceeded) {
			p.Errorf("wrote %d bytes that nobody reads: %v", n, err)
		}
		_ = p.atA.SetWriteDeadline(time.Time{})
		began := time.Now()
		time.AfterFunc(time.Second, func() { must(io.ReadFull(p.atB, make([]byte, 10))) })
		if must(p.atA.Write(make([]byte, 10))); time.Since(began) != time.Second {
			p.Errorf("the reader made room after 1 s, and the write ended after %v", time.Since(began))
		}
	})
}

func TestCrashClosesConnections(t *testing.T) {
	for unread, want := range map[string]error{"": io.EOF, "unread": syscall.ECONNRESET} {
		runPair(t, func(p pair) {
			send(p.atA, unread)
			time.Sleep(time.Millisecond)
			p.b.Crash()
			p.wantRead(p.atA, time.Millisecond, "", want)
			_, _ = p.atA.Write([]byte("x")) // it is answered by a reset
			time.Sleep(time.Millisecond)
			if _, err := p.atA.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
				p.Errorf("a write after the reset: %v", err)
			}
			p.wantDial(p.a, p.b, system.Refused)
		})
	}
}

func TestPowerCutIsSilent(t *testing.T) {
	for unanswered, within := range map[string]time.Duration{"": keepAlive + time.Millisecond, "retransmitted": longestRetry} {
		runPair(t, func(p pair) {
			p.b.PowerOff()
			send(p.atA, unanswered)
			p.wantSilence(p.atA, time.Minute)
			p.wantDial(p.a, p.b, context.DeadlineExceeded)
			p.b.Start()
			p.wantRead(p.atA, within, "", syscall.ECONNRESET)
		})
	}
}

func TestCutHoldsOneDirection(t *testing.T) {
	runPair(t, func(p pair) {
		p.w.SetLink(p.a, p.b, Link{Broken: true})
		p.wantDial(p.a, p.b, context.DeadlineExceeded)
		p.wantDial(p.b, p.a, context.DeadlineExceeded)
		send(p.atB, "back")
		p.wantRead(p.atA, time.Millisecond, "back", nil)
		send(p.atA, "forth")
		p.wantSilence(p.atB, 2*time.Second)
		p.w.Heal()
		p.wantSilence(p.atB, time.Second) // it is sent again after 0.2, 0.6, 1.4 and 3 s
		p.wantRead(p.atB, time.Millisecond, "forth", nil)
	})
}

func TestFirewallBlocksWhatOneSideDials(t *testing.T) {
	runPair(t, func(p pair) {
		p.w.SetLink(p.b, p.a, Link{Firewall: true})
		p.wantDial(p.b, p.a, context.DeadlineExceeded)
		p.wantDial(p.a, p.b, nil)
		send(p.atB, "passes")
		p.wantRead(p.atA, time.Millisecond, "passes", nil)
		p.w.SetLink(p.a, p.b, Link{Firewall: true})
		send(p.atA, "x")
		send(p.atB, "x")
		p.wantSilence(p.atA, time.Minute)
		p.wantSilence(p.atB, time.Minute)
	})
}

func TestPauseHoldsStreams(t *testing.T) {
	runPair(t, func(p pair) {
		p.b.Pause()
		p.wantDial(p.a, p.b, nil) // the kernel accepts for a stopped process
		p.wantDial(p.b, p.a, context.DeadlineExceeded)
		send(p.atA, "to")
		send(p.atB, "from")
		p.wantSilence(p.atA, time.Minute)
		p.wantSilence(p.atB, time.Minute)
		p.b.Resume()
		p.wantRead(p.atA, time.Millisecond, "from", nil)
		p.wantRead(p.atB, time.Millisecond, "to", nil)
	})
}

func TestPacketsAreLost(t *testing.T) {
	const sent = 1000
	for link, want := range map[Link][2]int{{}: {sent, sent}, {Loss: 0.5}: {400, 600}, {Broken: true}: {}, {Firewall: true}: {}} {
		runPair(t, func(p pair) {
			p.w.SetLink(p.a, p.b, link)
			from, to := must(p.a.Start().ListenPacket(p.Context(), p.a.Addr(1))), must(p.b.Start().ListenPacket(p.Context(), p.b.Addr(1)))
			for range sent {
				must(from.WriteTo([]byte("x"), to.LocalAddr()))
			}
			time.AfterFunc(time.Second, func() { _ = to.Close() })
			got := 0
			for ; ; got++ {
				if _, _, err := to.ReadFrom(make([]byte, 1)); err != nil {
					break
				}
			}
			if got < want[0] || got > want[1] {
				p.Errorf("%v: %d packets have arrived, want %d to %d", link, got, want[0], want[1])
			}
		})
	}
}
