package waiting

import (
	"testing"
	"time"
)

const ms = time.Millisecond

var flood = Ticket{Service: 1000, Caller: 2000, Method: 4000, Key: 5000}

// fill takes units for tickets that vary makes of flood, until one is not admitted. It returns those that were.
func fill(s *Shares, vary func(t *Ticket, i ID)) (taken []Ticket) {
	for i := ID(0); ; i++ {
		t := flood
		vary(&t, i)
		if !s.Admits(&t) {
			return taken
		}
		s.Take(&t)
		taken = append(taken, t)
	}
}

func oneKey(*Ticket, ID)       {}
func manyKeys(t *Ticket, i ID) { t.Key += i }

func TestFloodLeavesRoomForWhoeverDiffers(t *testing.T) {
	for name, c := range map[string]struct {
		vary  func(*Ticket, ID)
		takes int
		other Ticket
	}{
		"another key":     {oneKey, 3072, Ticket{Service: 1000, Caller: 2000, Method: 4000, Key: 1}},
		"another method":  {manyKeys, 3277, Ticket{Service: 1000, Caller: 2000, Method: 2, Key: 1}},
		"another caller":  {manyKeys, 3277, Ticket{Service: 1000, Caller: 3, Method: 4000, Key: 1}},
		"another service": {manyKeys, 3277, Ticket{Service: 4, Caller: 2000, Method: 2, Key: 1}},
	} {
		s := Shares{Size: 4096}
		if taken := fill(&s, c.vary); len(taken) != c.takes || !s.Admits(&c.other) {
			t.Errorf("%s: the flood has %d, want %d; the other is admitted: %v", name, len(taken), c.takes, s.Admits(&c.other))
		}
	}
}

func TestOverdueWorkCountsOnlyAgainstItself(t *testing.T) {
	s := Shares{Size: 100}
	var overdue []Ticket
	for taken := fill(&s, oneKey); len(taken) > 0; taken = fill(&s, oneKey) {
		for i := range taken {
			s.WriteOff(&taken[i])
		}
		overdue = append(overdue, taken...)
	}
	others := fill(&s, func(t *Ticket, _ ID) { t.Method, t.Key = 1, 2 })
	if len(overdue) != 600 || len(others) != 75 {
		t.Errorf("%d are overdue, and another method gets %d; want 600 and 75", len(overdue), len(others))
	}
	for i := range overdue {
		s.Settle(&overdue[i])
	}
	for i := range others {
		s.Give(&others[i])
	}
	if s.used != 0 || *s.held != [accounts]int32{} {
		t.Error("something is still counted")
	}
}

func TestTimeThatIsKeptBack(t *testing.T) {
	now := time.Now()
	for allowed, kept := range map[time.Duration]time.Duration{100 * ms: 10 * ms, 5 * time.Second: CommitTime, time.Hour: CommitTime} {
		var ticket Ticket
		ticket.SetDeadline(now.Add(allowed), now, CommitTime)
		last := now.Add(allowed - kept - ms)
		if !ticket.InTime(last, ms) || ticket.InTime(last, ms+1) {
			t.Errorf("of %v it keeps %v, want %v", allowed, ticket.Deadline.Sub(ticket.BeginBy(0)), kept)
		}
	}
	if !new(Ticket).InTime(now, time.Hour) {
		t.Error("a request without a deadline is late")
	}
}
