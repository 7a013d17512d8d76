package sites

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// A moment with a backlog of messages, some from before a resize, is restored over the cluster that has run them since.
func TestMessagesOfAMomentKeepTheirOrder(t *testing.T) {
	testenv.Slow(t)
	const each = 4000 // more than one command of a restore has
	type count struct{ Last, Wrong int }
	var (
		mail   = typed.Command[int, struct{}]{Service: "post", Name: "mail"}
		take   = typed.Command[int, struct{}]{Service: "post", Name: "take", Internal: true}
		look   = typed.Query[struct{}, count]{Service: "post", Name: "look"}
		counts typed.Records[count]
		delay  atomic.Int64
		runs   atomic.Int64
	)
	methods := typed.Methods{
		mail.By(func(tx *ringcore.Tx, after int) (_ struct{}, err error) {
			for i := range each {
				err = errors.Join(err, take.Send(tx, "box", after+1+i))
			}
			return struct{}{}, err
		}),
		take.By(func(tx *ringcore.Tx, no int) (struct{}, error) {
			runs.Add(1)
			time.Sleep(time.Duration(delay.Load()))
			c, _, err := counts.Get(tx, tx.Key())
			if no != c.Last+1 {
				c.Wrong++
			}
			c.Last = no
			return struct{}{}, errors.Join(err, counts.Put(tx, tx.Key(), c))
		}),
		look.By(func(tx *ringcore.Tx, _ struct{}) (count, error) {
			c, _, err := counts.Get(tx, tx.Key())
			return c, err
		}),
	}
	post := ringcore.Service{Name: "post", New: func(ringcore.Partition) ringcore.Vnode { return methods }}
	simulate(t, 1, node.Config{Partitions: 8, Services: []ringcore.Service{post}}, func(t *testing.T, a *site) {
		wantAll := func() {
			testcluster.Eventually(t, "all messages have run in order", func() error {
				if c, err := look.Do(t.Context(), a.Node(0), "box", struct{}{}); err != nil || c != (count{Last: 2 * each}) {
					return fmt.Errorf("%+v, %v", c, err)
				}
				return nil
			})
		}
		defer a.start(backUp, nil).stop()
		a.awaitArchived()
		delay.Store(int64(50 * time.Millisecond))
		_, err := mail.Do(t.Context(), a.Node(0), "from", 0)
		a.Must(err)
		a.Resize(16)
		_, err = mail.Do(t.Context(), a.Node(0), "from", each)
		a.Must(err)
		plan := a.awaitArchived()
		delay.Store(0)
		wantAll()

		runs.Store(0)
		client := a.BackupClient()
		chain, err := restore.Into(client).Flatten(t.Context(), a.archive(), plan, store.Folder{Store: &store.Spool{Memory: store.SpoolMemory}})
		a.Must(err)
		a.Must(restore.Into(client).Partitions(t.Context(), chain, []string{post.Name}))
		wantAll()
		if runs.Load() < each {
			t.Errorf("the restore has brought back only %d messages", runs.Load())
		}
	})
}
