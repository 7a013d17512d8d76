package main

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testenv"
)

// Under a rate limit, each kind of change reports its true size, and a speed and a time
// left that fit the limit; commit --wait, transfers and cluster status print that figure.
func TestProgressOfAChange(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const values, valueSize, rate = 128, 128 << 10, 256 << 10
	for kind, c := range map[string]struct {
		replicas string
		share    float64 // of the data that moves
	}{"move": {"1", 0.5}, "add": {"2", 1}, "refill": {"2", 1}} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			n1 := startProcess(t, "n1", "--partitions", "8", "--replicas", c.replicas)
			putValues(n1, values, valueSize)
			if kind == "refill" {
				lost := startProcess(t, "lost", "--join", n1.addr)
				settle(t, n1, lost)
				lost.kill()
			}
			n1.ok("transfers", "set", "--rate-in", strconv.Itoa(rate))
			n2 := startProcess(t, "n2")
			n2.ok("cluster", "join", n1.addr)
			if kind == "refill" {
				n1.ok("cluster", "force-replace", "lost", "n2", "--stopped")
			}
			_, waited, code := n1.ringcore("cluster", "commit", "--wait", "--wait-timeout", "4s")
			if code != exitTimeout || !regexp.MustCompile(`\d+ active, \d+ waiting`).MatchString(waited) {
				t.Fatalf("commit --wait: exit %d: %s", code, waited)
			}
			look := func() (v admin.TransfersView) {
				until(t, "there is an estimate", func() error {
					if err := n1.get("/v1/transfers", &v); err != nil || v.Change == nil || v.Change.ETAS == 0 {
						return fmt.Errorf("%+v: %w", v, err)
					}
					return nil
				})
				return v
			}
			before := *look().Change
			want := c.share * values * valueSize
			if total := float64(before.TotalBytes); total < 0.7*want || total > 1.3*want || before.BytesPerS > 3*rate || before.ETAS < (before.TotalBytes-before.Bytes)/(3*rate) {
				t.Errorf("%.0f bytes move at %d a second: %+v", want, rate, before)
			}
			for _, command := range [][]string{{"transfers"}, {"cluster", "status"}} {
				var figure []string
				until(t, "progress is printed", func() error { // a stalled transfer has no estimate
					out, said, code := n1.ringcore(command...)
					if code != exitOK && command[0] == "transfers" {
						t.Fatalf("transfers: exit %d: %s", code, said)
					}
					if figure = regexp.MustCompile(`; ([\d.]+)% done; .*/s; \w+ left`).FindStringSubmatch(out); figure == nil {
						return errors.New(out)
					}
					return nil
				})
				after := look().Change
				if got, _ := strconv.ParseFloat(figure[1], 64); got < before.Percent || got > after.Percent {
					t.Errorf("%v%% printed, between %v%% and %v%%", got, before.Percent, after.Percent)
				}
			}
			n1.ok("transfers", "set", "--rate-in", "none")
			settle(t, n1, n2)
		})
	}
}
