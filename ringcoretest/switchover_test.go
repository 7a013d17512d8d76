package ringcoretest_test

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

var beat = typed.Command[struct{}, int]{Service: "pulse", Name: "beat"}

// pulse is a vnode whose WhileLeading writes as soon as it runs, and then every second.
type pulse struct{ typed.Methods }

func newPulse(ringcore.Partition) ringcore.Vnode {
	return pulse{typed.Methods{beat.By(typed.Update(func(_ *ringcore.Tx, beats *int, _ struct{}) (int, error) {
		*beats++
		return *beats, nil
	}))}}
}

func (pulse) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	for {
		if lead.Owns("", []byte("heart")) {
			_, _ = beat.Do(ctx, lead, "heart", struct{}{}) // the next beat follows
		}
		select {
		case <-time.After(time.Second):
		case <-lead.Resigning():
			return nil
		}
	}
}

func TestSwitchOverWithAWhileLeadingThatWrites(t *testing.T) {
	testenv.Long(t)
	cfg := ringcore.Config{Partitions: 8, Services: []ringcore.Service{{Name: beat.Service, New: newPulse}}}
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		beats := func() int {
			n, err := beat.Do(t.Context(), c.Node(0), "heart", struct{}{})
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		time.Sleep(20 * time.Second)
		before := beats()
		c.SwitchOver()
		time.Sleep(10 * time.Second)
		if after := beats(); before < 10 || after < before+5 {
			t.Errorf("%d beats before the switch-over, and %d ten seconds after it", before, after)
		}
	})
}
