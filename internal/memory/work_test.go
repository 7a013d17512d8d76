package memory

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestReserveWaitsForRoom(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		if _, err := Reserve(t.Context(), fullDecoded+1, time.Second); !errors.Is(err, &wire.Error{Code: wire.TooLarge}) {
			t.Errorf("more than there is: %v", err)
		}
		all, err := ReserveUpTo(t.Context(), fullDecoded+1, 0)
		if _, small := Reserve(t.Context(), Allowance, 0); err != nil || small != nil {
			t.Fatal(err, small)
		}
		time.AfterFunc(2*time.Second, all.Release)
		if _, err := Reserve(t.Context(), Allowance+1, time.Second); !Refused(err) {
			t.Errorf("while all is taken: %v", err)
		}
		some, err := Reserve(t.Context(), Allowance+1, 2*time.Second)
		some.Release()
		if err != nil || decoded().Taken() != 0 {
			t.Errorf("%d bytes stay taken: %v", decoded().Taken(), err)
		}
	})
}

func TestPlacesOfHungHandlersLapse(t *testing.T) {
	for tight, lapse := range map[bool]time.Duration{false: shortLapse, true: longLapse} {
		bubble.Run(t, func(t *testing.T) {
			s := &placeSet{limit: 1, tight: func() bool { return tight }}
			hung, _ := s.take()
			began := time.Now()
			next, err := s.take()
			if took := time.Since(began); err != nil || took < lapse || took > lapse+2*shortLapse {
				t.Errorf("the next place was taken after %v, want %v: %v", took, lapse, err)
			}
			hung.Release()
			if _, ok := s.try(); ok {
				t.Error("a place that had lapsed has freed another's")
			}
			next.Release()
			if _, ok := s.try(); !ok {
				t.Error("a place that was released still counts")
			}
		})
	}
}

func TestAdmissionEndsWithItsCallOrLapses(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		all := int(decoded().limit)
		var hung, next, last Admission
		if err := hung.Enter(t.Context(), all, 0); err != nil {
			t.Fatal(err)
		}
		if err := next.Enter(t.Context(), all, 2*admissionLapse); !Refused(err) {
			t.Fatalf("while another call is decoded: %v", err)
		}
		hung.Sent()
		if err := next.Enter(t.Context(), all, 2*admissionLapse); err != nil {
			t.Fatalf("while another call hangs: %v", err)
		}
		hung.Leave()
		if err := last.Enter(t.Context(), all, 0); !Refused(err) {
			t.Errorf("an admission that had lapsed has freed another's: %v", err)
		}
		next.Leave()
		if taken := admitted().Taken(); taken != 0 {
			t.Errorf("%d bytes stay taken", taken)
		}
	})
}
