package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// One export for each tenant at a time: the tenant's key has a run that never ends, whose unread signals are the queue.
// No lock can be left behind, since that run sees each export end, even one that is killed.

var (
	requestExport = typed.Command[string, none]{Service: "exports", Name: "request"} // takes the export's name
	exportQueue   = workflow.Workflow[none, none]{Service: "exports", Name: "queue"}
	requested     = workflow.Signal[string]{Service: "exports", Name: "requested"}
	export        = workflow.Workflow[none, none]{Service: "exports", Name: "export"} // under the key TENANT/NAME
	writeExport   = typed.Task[string, none]{Service: "exports", Name: "write", Timeout: 10 * time.Minute, Retry: forever}
)

func exports(write outside) ringcore.Service {
	return workflow.Service("exports", requestExport.By(onRequestExport), exportQueue.By(onExportQueue), requested,
		export.By(onExport), writeExport.By(write))
}

func onRequestExport(tx *ringcore.Tx, name string) (none, error) {
	tenant := string(tx.Key())
	if err := exportQueue.Command().Send(tx, tenant, none{}); err != nil { // does nothing if the queue runs
		return none{}, err
	}
	return none{}, requested.Command().Send(tx, tenant, name)
}

func onExportQueue(w *workflow.Run, _ none) (none, error) {
	name, err := requested.Next(w).Wait()
	if err != nil {
		return none{}, err
	}
	err = workflow.Child(w, export, w.Key()+"/"+name, none{}).Err()
	if w.Canceled() { // any other error stays with its export
		return none{}, err
	}
	return exportQueue.Restart(none{})
}

func onExport(w *workflow.Run, _ none) (none, error) {
	return workflow.Do(w, writeExport, w.Key()).Wait()
}
