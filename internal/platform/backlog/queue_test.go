package backlog

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/internal/waiting"
)

const value = 100_000

// testLink is a link that is full from the start.
type testLink struct {
	window Window
	queue  Queue

	mu            sync.Mutex
	broken        bool
	sent, refused []string
}

func onFullLink(t *testing.T, test func(*testing.T, *testLink)) {
	bubble.Run(t, func(t *testing.T) {
		l := new(testLink)
		l.window.Queue(value)
		l.window.Queue(value)
		test(t, l)
		l.carry(time.Minute)
		if q := &l.queue; !q.Idle() || len(q.keys)+len(q.callers)+len(q.lanes) > 0 || l.window.promised.Load() != 0 {
			t.Error("something is left in the queue")
		}
	})
}

func (l *testLink) Bottleneck() *Window {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.broken {
		return nil
	}
	return &l.window
}

// ask makes a command. The first letter of its name is its caller, and the second its key.
func (l *testLink) ask(name string, bytes int, timeout time.Duration) *Command {
	c := &Command{Path: l, Ticket: waiting.Ticket{Caller: waiting.ID(name[0]), Key: waiting.ID(name[1])}, Bytes: int64(bytes)}
	c.Ticket.SetDeadline(time.Now().Add(timeout), time.Now(), waiting.CommitTime)
	note := func(verdict Verdict) {
		l.mu.Lock()
		defer l.mu.Unlock()
		switch verdict {
		case Go:
			l.window.Queue(bytes)
			l.sent = append(l.sent, name)
		case Refuse:
			l.refused = append(l.refused, name)
		}
	}
	c.OnVerdict = func(verdict Verdict) {
		note(verdict)
		if verdict == Go {
			c.Done()
		}
	}
	note(l.queue.Ask(c))
	return c
}

// carry has five values arrive each second. It returns all that has been sent and refused.
func (l *testLink) carry(d time.Duration) (sent, refused string) {
	const step = 200 * time.Millisecond
	for range d / step {
		time.Sleep(step - time.Millisecond)
		queued, arrived := l.window.Positions()
		l.window.Arrive(min(queued, arrived+value))
		time.Sleep(time.Millisecond)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.sent, " "), strings.Join(l.refused, " ")
}

func TestCallersShareTheLinkAndKeysKeepTheirOrder(t *testing.T) {
	onFullLink(t, func(t *testing.T, l *testLink) {
		for _, name := range []string{"Aa", "Ab", "Ac", "Bd", "Be"} {
			l.ask(name, value, time.Minute)
		}
		l.ask("Cc", 100, time.Minute)
		l.ask("Af", 100, time.Minute)
		if sent, _ := l.carry(3 * time.Second); sent != "Af Aa Bd Ab Be Ac Cc" {
			t.Errorf("sent %s", sent)
		}
	})
}

func TestOnlyWhatCannotFinishIsRefused(t *testing.T) {
	onFullLink(t, func(t *testing.T, l *testLink) {
		for range 100 {
			l.ask("Aa", value, 25*time.Second)
		}
		l.carry(3 * time.Second)
		if backlog := l.window.Backlog(); backlog < 2*value || backlog > 3*value {
			t.Errorf("%d bytes are under way", backlog)
		}
		l.ask("Aa-hasty", value, 10*time.Second)
		l.ask("Bb", value, 3*time.Second)
		for _, after := range []time.Duration{0, 20 * time.Second} {
			if _, refused := l.carry(after); refused != "Aa-hasty" {
				t.Errorf("after %v, refused %q", after, refused)
			}
		}
	})
}

func TestWaitEndsWithoutArrivals(t *testing.T) {
	onFullLink(t, func(t *testing.T, l *testLink) {
		l.ask("Aa-hasty", value, time.Second)
		l.ask("Aa-patient", value, time.Minute)
		c := l.ask("Aa-canceled", value, time.Minute)
		if got := []bool{l.queue.Cancel(c), l.queue.Cancel(c)}; !slices.Equal(got, []bool{true, false}) {
			t.Errorf("canceled: %v", got)
		}
		time.Sleep(600 * time.Millisecond)
		l.mu.Lock()
		l.broken = true
		l.mu.Unlock()
		time.Sleep(2 * recheck)
		if sent, refused := l.carry(0); sent != "Aa-patient" || refused != "Aa-hasty" {
			t.Errorf("sent %q, refused %q", sent, refused)
		}
	})
}

func TestWindowGrowsOnAWideLink(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		const trip = 150 * time.Millisecond
		var w Window
		w.SetTrip(trip)
		for range 8 {
			var ends []int64
			for w.HasRoom() {
				ends = append(ends, w.Queue(value))
			}
			time.Sleep(trip)
			for _, end := range ends {
				w.Arrive(end)
			}
		}
		if size := w.size(); size < 4e6 {
			t.Errorf("after eight round trips it takes %d bytes", size)
		}
	})
}

func TestOnlyRepeatedGapsShowARate(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		const gap = 2 * time.Second
		var w Window
		for _, want := range []time.Duration{0, gap} {
			end := w.Queue(value)
			time.Sleep(gap)
			w.Arrive(end)
			if got := w.Delay(value); got != want {
				t.Errorf("a value is expected to take %v, want %v", got, want)
			}
		}
	})
}

// outrun has the burst of one source wait for l, while its later commands cross another link of the same Queue.
func (l *testLink) outrun() {
	for key := range 40 {
		l.ask("A"+string(rune('0'+key)), value, time.Minute)
	}
	quick := new(testLink)
	end := quick.window.Queue(value)
	for range 40 {
		c := &Command{Path: quick, Bytes: value}
		c.OnVerdict = func(Verdict) { c.Done() }
		l.queue.Ask(c)
	}
	quick.window.Arrive(end)
}

func TestAQuickLinkGivesABurstNoLeadOnASlowOne(t *testing.T) {
	onFullLink(t, func(t *testing.T, l *testLink) {
		l.outrun()
		l.ask("Ba", 100, 5*time.Second)
		l.ask("Cb", value/2, 5*time.Second)
		if sent, refused := l.carry(3 * time.Second); !strings.HasPrefix(sent, "Ba A0 Cb") {
			t.Errorf("sent %q, refused %q", sent, refused)
		}
	})
}

// A node asks the queue as soon as any of its links is full. One that has emptied still knows its rate.
func TestIdleLinkRefusesNobody(t *testing.T) {
	onFullLink(t, func(t *testing.T, l *testLink) {
		for range 20 {
			l.ask("Aa", value, time.Minute)
		}
		l.carry(time.Minute)
		l.ask("Bb", 100, 20*time.Millisecond)
		if _, refused := l.carry(0); refused != "" {
			t.Errorf("refused %q", refused)
		}
	})
}
