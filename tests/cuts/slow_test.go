package cuts

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// Several slow handlers run at any moment, in changing partitions. Rounds wait for them, and other messages do not.
func TestCutHoldsNoMessagesForSlowHandlers(t *testing.T) {
	const lasts = 4 * time.Second
	ping := typed.Command[none, none]{Service: "echo", Name: "ping"}
	pong := typed.Command[none, none]{Service: "echo", Name: "pong", Internal: true}
	for _, each := range []time.Duration{200 * time.Millisecond, 600 * time.Millisecond} {
		t.Run(each.String(), func(t *testing.T) {
			var arrived chan none
			p := new(post)
			cfg := p.config(16, 3)
			cfg.Services = append(cfg.Services, typed.Service("echo",
				ping.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, pong.Send(tx, "to", none{}) }),
				pong.By(func(*ringcore.Tx, none) (none, error) { arrived <- none{}; return none{}, nil }),
			))
			testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
				arrived = make(chan none, 16)
				c.AwaitHealthy()
				time.Sleep(4 * time.Second) // the leaders have settled
				n, next := c.Node(0), archive(t, c)
				check := func(_ none, err error) {
					if err != nil {
						t.Error(err)
					}
				}
				p.delay.Store(int64(each))
				sent := 0
				stopLetters := repeat(each/3, func() {
					check(mail.Do(t.Context(), n, testcluster.Key(sent), mailing{To: fmt.Sprint("box", sent), Count: 1}))
					sent++
				})
				time.Sleep(6 * each)
				stopArchiver := repeat(700*time.Millisecond, func() { check(none{}, next()) })
				stopPings := repeat(20*time.Millisecond, func() {
					check(ping.Do(t.Context(), n, "from", none{}))
					<-arrived
				})
				time.Sleep(lasts)
				rounds, pings := stopArchiver(), stopPings()
				stopLetters()
				t.Logf("the longest of %d rounds took %v, and of %d messages %v", len(rounds), slices.Max(rounds), len(pings), slices.Max(pings))
				if slices.Max(pings) > 100*time.Millisecond {
					t.Error("a message has waited for a slow handler of another service")
				}
				if slices.Max(rounds) > 3*each+time.Second {
					t.Error("a round has waited for more than the handlers that were running")
				}
				for i := range sent {
					wantTaken(t, n, fmt.Sprint("box", i), testcluster.Key(i), 1)
				}
			})
		})
	}
}
