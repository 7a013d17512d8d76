package overload

import (
	"context"
	"runtime/debug"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// These stories are of queries that have enough time, but none to waste.

func TestResizeFailsNoQueryThatCannotRunTwice(t *testing.T) {
	const takes = 3500 * time.Millisecond // of a timeout of 5 s
	withLedger(t, 3, func(t *testing.T, l *ledger) {
		d := newDesks(t, l.Cluster)
		queries := d.send(12, takes/5, func(ctx context.Context, i int) error {
			_, err := ledgerPeek.Do(ctx, l.Node(i%3), testcluster.Key(i), takes)
			return err
		})
		commands := d.send(100, 100*time.Millisecond, func(ctx context.Context, _ int) error {
			_, err := ledgerBook.Do(ctx, l.Node(0), "k", struct{}{})
			return err
		})
		time.Sleep(takes / 2)
		l.Resize(16)
		d.calls.Wait()
		queries.wantAll(t, "the queries", takes+time.Second)
		commands.wantAll(t, "the commands", time.Second)
	})
}

// All queries of a vnode that is written by hand count as one method, so the slow ones make the quick ones look slow.
func TestIdleNodeRunsAQueryThatHasWaitedForAnElection(t *testing.T) {
	s := scripted{
		"slow":  func(*ringcore.Tx) error { time.Sleep(4400 * time.Millisecond); return nil },
		"quick": func(*ringcore.Tx) error { return nil },
	}
	withScript(t, 3, s, func(t *testing.T, d *desks) {
		slow := d.send(24, 0, func(ctx context.Context, i int) error { return d.query(ctx, "slow", testcluster.Key(i)) })
		d.calls.Wait()
		slow.wantAll(t, "the slow queries", d.timeout)
		key := d.keys[0]
		leader := d.SettledLeaderOf("script", "", key)
		nodes := d.Nodes()
		d.Crash(leader)
		var tallies []*deskTally
		for _, n := range nodes {
			if n == leader {
				continue
			}
			tallies = append(tallies, d.send(1, 0, func(ctx context.Context, _ int) error {
				_, err := n.Query(ctx, "script", ringcore.Call{Key: []byte(key), Body: []byte("quick")})
				return err
			}))
		}
		d.calls.Wait()
		for _, quick := range tallies {
			quick.wantAll(t, "the quick query", 2*time.Second)
		}
	})
}

func TestIdleNodeTakesAThousandSlowQueriesOfOneKey(t *testing.T) {
	inSmallProcess(t)                                 // and then also in this process
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // as in a node
	for name, door := range map[string]func(*ledger) typed.Caller{
		"at the leader": func(l *ledger) typed.Caller { return l.leader() },
		"at another":    func(l *ledger) typed.Caller { return l.Others(l.leader())[0] },
		"Go client":     func(l *ledger) typed.Caller { return typed.Client(l.Client(client.Config{})) },
	} {
		t.Run(name, func(t *testing.T) {
			withLedger(t, 3, func(t *testing.T, l *ledger) {
				d, on := newDesks(t, l.Cluster), door(l)
				burst := d.send(1000, 0, func(ctx context.Context, _ int) error {
					_, err := ledgerPeek.Do(ctx, on, "k", 3*time.Second)
					return err
				})
				d.calls.Wait()
				burst.wantAll(t, "the burst", 4*time.Second)
			})
		})
	}
}
