package data

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// mistakenCoverer makes the mistake that its request names, in partition 1.
type mistakenCoverer struct{ testcluster.Register }

func (mistakenCoverer) Cover(tx *ringcore.Tx, mistake []byte, _ func(ringcore.Item) error) error {
	if tx.Partition() != 1 {
		return nil
	}
	switch string(mistake) {
	case "read-only":
		tx.Delete([]byte("k"))
	case "failed tx":
		tx.Fail(errors.New("failed tx"))
	case "own panic":
		panic("own panic")
	case "own error":
		return errors.New("own error")
	case "own code":
		return wire.Errorf(wire.Forbidden, "own code")
	case "not here":
		return wire.Errorf(wire.Unavailable, "not here")
	}
	return nil
}

func TestFailureOfACoverHandlerReachesTheCaller(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		cfg := node.Config{Partitions: 8, Services: []ringcore.Service{testcluster.Service("seed", replicas, mistakenCoverer{})}}
		subStory(t, fmt.Sprint(replicas, " replicas"), 3, cfg, func(t *testing.T, c *cluster) {
			cover := func(on typed.Caller, mistake string, timeout time.Duration) (ringcore.CoverResult, error) {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				return on.Cover(ctx, "seed", []byte(mistake), ringcore.CoverOptions{}, func(ringcore.CoverItem) error { return nil })
			}
			want := func(on typed.Caller, mistake string, timeout time.Duration) {
				result, err := cover(on, mistake, timeout)
				if testcluster.Mentions(err, mistake) != nil {
					t.Errorf("%s, through %T within %v: %+v, %v", mistake, on, timeout, result, err)
				}
			}
			for _, on := range []typed.Caller{c.Node(0), typed.Client(c.Client(client.Config{}))} {
				for _, mistake := range []string{"read-only", "failed tx", "own panic", "own error", "own code"} {
					want(on, mistake, time.Minute)
				}
				result, err := cover(on, "not here", time.Minute)
				c.Must(err)
				if testcluster.Mentions(result, "[1]", "not here") != nil {
					t.Errorf("through %T, an unavailable partition has no cause: %+v", on, result)
				}
			}
			want(c.Node(0), "own error", 200*time.Millisecond) // too short for all retries

			c.Stop(c.Node(2))
			if replicas == 3 {
				want(c.Node(0), "read-only", time.Minute)
			}
		})
	}
}
