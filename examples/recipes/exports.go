package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// One export for each tenant at a time: each request is a run of its own, and LimitPer has a tenant's runs take turns.

// Export says what to write.
type Export struct {
	Tenant string `json:"tenant"`
	Name   string `json:"name"`
}

// Tenant is the state of a tenant's key.
type Tenant struct {
	Requests int `json:"requests"`
}

var (
	requestExport = typed.Command[string, string]{Service: "exports", Name: "request"} // takes a name, and returns the run's key
	export        = workflow.Workflow[Export, none]{Service: "exports", Name: "export"}
	writeExport   = typed.Task[Export, none]{
		Service: "exports", Name: "write", Timeout: 10 * time.Minute, Retry: forever,
		Limit:    typed.Limit{AtOnce: 1},
		LimitPer: typed.GroupOf(func(_ string, e Export) string { return e.Tenant }),
	}
)

func exports(write func(context.Context, typed.Run, Export) (none, error)) ringcore.Service {
	return workflow.Service("exports", requestExport.By(typed.Update(onRequestExport)), export.By(onExport), writeExport.By(write))
}

// onRequestExport numbers the runs. With the name as the key, a request would start nothing while an earlier run is kept.
func onRequestExport(tx *ringcore.Tx, t *Tenant, name string) (string, error) {
	t.Requests++
	key := fmt.Sprintf("%s/%d", tx.Key(), t.Requests)
	return key, export.Command().Send(tx, key, Export{Tenant: string(tx.Key()), Name: name})
}

func onExport(w *workflow.Run, e Export) (none, error) {
	return workflow.Do(w, writeExport, e).Wait()
}
