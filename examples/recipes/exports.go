package main

import (
	"context"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// One export for each tenant at a time: each request is a run of its own, and LimitPer lets one task of each tenant run.

// Export says what to write.
type Export struct {
	Tenant string `json:"tenant"`
	Name   string `json:"name"`
}

var (
	export      = workflow.Workflow[Export, none]{Service: "exports", Name: "export", StopOnCancel: true}
	writeExport = typed.Task[Export, none]{
		Service: "exports", Name: "write", Timeout: 10 * time.Minute, Retry: forever,
		Limit:    typed.Limit{AtOnce: 1},
		LimitPer: typed.GroupOf(func(_ string, e Export) string { return e.Tenant }),
	}
)

func exports(write func(context.Context, typed.Run, Export) (none, error)) ringcore.Service {
	return workflow.Service("exports", export.By(onExport), writeExport.By(write))
}

// requestExport returns the key of the export's run. The caller gives each request a new ID, such as rand.Text(), and repeats
// a request with the same one. With the name as the key, a request would start nothing while an earlier run is kept.
//
// The caller starts the run itself, so it can ask for the result or cancel at once. A command that sent the start as a message
// would return before the run exists.
func requestExport(ctx context.Context, on typed.Caller, id string, e Export) (key string, _ error) {
	key = e.Tenant + "/" + id
	return key, export.Start(ctx, on, key, e)
}

func onExport(w *workflow.Run, e Export) (none, error) {
	return workflow.Do(w, writeExport, e).Wait()
}
