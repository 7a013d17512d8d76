package main

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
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
		running := call(t, on, requestExport, "acme", "stuck")
		time.Sleep(virtualPause)
		waiting := call(t, on, requestExport, "acme", "april")
		call(t, on, requestExport, "acme", "may")
		call(t, on, requestExport, "zenith", "may")
		time.Sleep(virtualPause)
		files.want(t, "zenith/1/may")

		must(t, export.Cancel(t.Context(), on, waiting))
		must(t, export.Cancel(t.Context(), on, running))
		call(t, on, requestExport, "acme", "june")
		time.Sleep(virtualPause)
		files.want(t, "acme/3/may", "acme/4/june", "zenith/1/may")
	})
}

func TestEachRequestOfANameIsExported(t *testing.T) {
	var files fake
	ringcoretest.Simulate(t, 1, only(exports(files.write)), func(t *testing.T, c *ringcoretest.Cluster) {
		for _, pause := range []time.Duration{6 * time.Hour, afterKeep, time.Minute} {
			call(t, c.Node(0), requestExport, "acme", "sales")
			c.Skip(pause)
		}
		files.want(t, "acme/1/sales", "acme/2/sales", "acme/3/sales")
	})
}

func TestExportSurvivesACrashAtEachStep(t *testing.T) {
	var files fake
	crashAtEachStep(t, exports(files.write), func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		files.reset()
		key := call(t, on, requestExport, "acme", "may")
		c.Skip(time.Minute)
		_, err := export.Result(t.Context(), on, key)
		must(t, err)
		files.want(t, "acme/1/may")
	})
}
