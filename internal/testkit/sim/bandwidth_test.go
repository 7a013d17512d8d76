package sim

import (
	"io"
	"testing"
	"time"
)

func (p pair) wantElapsed(since time.Time, want time.Duration) {
	p.Helper()
	if got := time.Since(since); (got - want).Abs() > 2*lineQueue {
		p.Errorf("it took %v, want %v", got, want)
	}
}

func TestConnectionsShareBandwidth(t *testing.T) {
	runPair(t, func(p pair) {
		ln := must(p.b.Start().Listen(p.Context(), p.b.Addr(2)))
		second := must(p.a.Start().Dial(p.Context(), p.b.Addr(2)))
		p.w.SetLink(p.a, p.b, Link{Bandwidth: 8 * Mbit})
		began := time.Now()
		must(p.atA.Write(make([]byte, 2e6)))
		must(second.Write(make([]byte, 5e5)))
		send(p.atB, "back")
		p.wantRead(p.atA, time.Millisecond, "back", nil)
		must(io.CopyN(io.Discard, must(ln.Accept()), 5e5))
		p.wantElapsed(began, time.Second)
		must(io.CopyN(io.Discard, p.atB, 2e6))
		p.wantElapsed(began, 2500*time.Millisecond)
	})
}

func TestLimitedLinkBreaksAndHeals(t *testing.T) {
	runPair(t, func(p pair) {
		p.w.SetLink(p.a, p.b, Link{Bandwidth: Mbit})
		must(p.atA.Write(make([]byte, 1e6)))
		p.w.SetLink(p.a, p.b, Link{Bandwidth: Mbit, Broken: true})
		time.Sleep(time.Minute)
		arrived := must(p.atB.Read(make([]byte, 1e6)))
		if arrived > 2000 {
			p.Errorf("%d bytes have passed a broken link", arrived)
		}
		p.w.Heal()
		must(io.ReadFull(p.atB, make([]byte, 1e6-arrived)))
	})
}

func TestGeographyOutlastsHeal(t *testing.T) {
	runPair(t, func(p pair) {
		p.w.SetGeography(Geography{Near: 70 * time.Millisecond, Far: 300 * time.Millisecond})
		p.w.Heal()
		for place, want := range []time.Duration{0, 70 * time.Millisecond, 300 * time.Millisecond} {
			p.b.MoveTo(place)
			began := time.Now()
			p.wantDial(p.a, p.b, nil)
			p.wantElapsed(began, want)
		}
	})
}
