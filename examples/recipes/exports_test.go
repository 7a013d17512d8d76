package main

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// write hangs for the export "stuck".
func (f *fake) write(ctx context.Context, run typed.Run, e Export) (none, error) {
	if e.Name == "stuck" {
		<-ctx.Done()
		return none{}, ctx.Err()
	}
	return f.do(ctx, run, e.Name)
}

func TestTenantHasOneExportAtATimeAndACancelEndsOnlyOne(t *testing.T) {
	var files fake
	ringcoretest.Simulate(t, 1, only(exports(files.write)), func(t *testing.T, c *ringcoretest.Cluster) {
		const virtualPause = 10 * time.Second
		on := c.Node(0)
		running := request(t, on, "acme", 1, "stuck")
		time.Sleep(virtualPause)
		waiting := request(t, on, "acme", 2, "april")
		request(t, on, "acme", 3, "may")
		request(t, on, "zenith", 1, "may")
		time.Sleep(virtualPause)
		files.want(t, "zenith/1/may")

		must(t, export.Cancel(t.Context(), on, waiting))
		must(t, export.Cancel(t.Context(), on, running))
		request(t, on, "acme", 4, "june")
		time.Sleep(virtualPause)
		files.want(t, "acme/3/may", "acme/4/june", "zenith/1/may")
	})
}

func TestEachRequestOfANameIsExported(t *testing.T) {
	var files fake
	ringcoretest.Simulate(t, 1, only(exports(files.write)), func(t *testing.T, c *ringcoretest.Cluster) {
		for i, pause := range []time.Duration{6 * time.Hour, afterKeep, time.Minute} {
			request(t, c.Node(0), "acme", i+1, "sales")
			c.Skip(pause)
		}
		files.want(t, "acme/1/sales", "acme/2/sales", "acme/3/sales")
	})
}

func TestExportSurvivesACrashAtEachStep(t *testing.T) {
	var files fake
	crashAtEachStep(t, exports(files.write), func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		files.reset()
		key := request(t, on, "acme", 1, "may")
		c.Skip(time.Minute)
		_, err := export.Result(t.Context(), on, key)
		must(t, err)
		files.want(t, "acme/1/may")
	})
}

func TestExportCanBeAwaitedOrCanceledAtOnce(t *testing.T) {
	var files fake
	ringcoretest.Simulate(t, 3, only(exports(files.write)), func(t *testing.T, c *ringcoretest.Cluster) {
		on := c.Node(0)
		for i := range 8 {
			_, err := export.Result(t.Context(), on, request(t, on, "acme", 2*i, "may"))
			must(t, err)
			key := request(t, on, "acme", 2*i+1, "stuck")
			must(t, export.Cancel(t.Context(), on, key))
			if _, err := export.Result(t.Context(), on, key); !errors.Is(err, workflow.ErrCanceled) {
				t.Fatalf("after a cancel: %v", err)
			}
		}
	})
}

func request(t *testing.T, on typed.Caller, tenant string, id int, name string) string {
	t.Helper()
	key, err := requestExport(t.Context(), on, strconv.Itoa(id), Export{Tenant: tenant, Name: name})
	must(t, err)
	return key
}
