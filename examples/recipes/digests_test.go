package main

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func TestEachCustomerGetsOneDigestWhenTheClocksGoBack(t *testing.T) {
	var mail fake
	ringcoretest.Simulate(t, 1, only(digests(mail.do)), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Skip(time.Date(2026, 10, 24, 12, 0, 0, 0, time.UTC).Sub(c.Now())) // Berlin has 02:30 twice in the next night
		call(t, c.Node(0), subscribe, "ann", Plan{"30 2 * * *", "Europe/Berlin"})
		call(t, c.Node(0), subscribe, "bob", Plan{"0 8 * * *", "Asia/Tokyo"})
		call(t, c.Node(0), subscribe, "bob", Plan{"0 9 * * *", "Asia/Tokyo"})
		if _, err := subscribe.Do(t.Context(), c.Node(0), "ann", Plan{"at dawn", "UTC"}); !errors.Is(err, ringcore.ErrBadRequest) {
			t.Errorf("a bad plan gets %v", err)
		}
		c.Skip(24 * time.Hour)
		call(t, c.Node(0), unsubscribe, "bob", none{})
		c.Skip(24 * time.Hour)
		mail.want(t, "ann/2026-10-25T00:30:00Z", "ann/2026-10-26T01:30:00Z", "bob/2026-10-25T00:00:00Z")
	})
}

var daily = Plan{"0 9 * * *", "UTC"}

func TestNoDigestArrivesAfterAnUnsubscribe(t *testing.T) {
	var mail fake
	ringcoretest.Simulate(t, 1, only(digests(mail.do)), func(t *testing.T, c *ringcoretest.Cluster) {
		on := c.Node(0)
		call(t, on, subscribe, "before-the-timer", daily)
		due := call(t, on, subscribe, "between-tries", daily)
		call(t, on, unsubscribe, "before-the-timer", none{})
		mail.down.Store(true)
		c.Skip(due.Sub(c.Now()) + 10*time.Second)
		call(t, on, unsubscribe, "between-tries", none{})
		c.Skip(time.Second) // a try may be under way
		mail.down.Store(false)
		c.Skip(afterKeep)
		mail.want(t)

		due = call(t, on, subscribe, "between-tries", daily)
		c.Skip(24 * time.Hour)
		mail.want(t, "between-tries/"+due.Format(time.RFC3339))
		if warnings := c.Warnings(); len(warnings) > 0 {
			t.Errorf("the status warns: %q", warnings)
		}
	})
}

func TestDigestsSurviveACrashAtEachStep(t *testing.T) {
	var mail fake
	crashAtEachStep(t, digests(mail.do), func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		mail.reset()
		due := call(t, on, subscribe, "ann", daily)
		c.Skip(24 * time.Hour)
		call(t, on, unsubscribe, "ann", none{})
		c.Skip(24 * time.Hour)
		mail.want(t, "ann/"+due.Format(time.RFC3339))
	})
}
