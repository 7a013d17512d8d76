package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A bounded pool: each file of an import passes two tasks in a branch of its own, and three branches are open at a time.

const filesAtOnce = 3

var (
	// A pool is replayed for each result unless it is Resident.
	importFiles = workflow.Workflow[[]string, none]{Service: "imports", Name: "import", Resident: true, StopOnCancel: true}
	fetchFile   = typed.Task[string, none]{Service: "imports", Name: "fetch", Timeout: 10 * time.Minute}
	loadFile    = typed.Task[string, none]{Service: "imports", Name: "load", Timeout: 10 * time.Minute}
)

func imports(fetch, load outside) ringcore.Service {
	return workflow.Service("imports", importFiles.By(onImport), fetchFile.By(fetch), loadFile.By(load))
}

// onImport begins no further file once one has failed. So a retry of the run can go on with that file.
//
// Each branch has the name of its file, so its tasks keep their idempotency keys after a restore. Three branches that took
// their files from one list would get them in another order then.
func onImport(w *workflow.Run, files []string) (none, error) {
	var branches []*workflow.Future[none]
	open, failed := 0, false
	for _, file := range files {
		if err := w.Until(func() bool { return open < filesAtOnce || failed }); err != nil {
			return none{}, err
		}
		if failed {
			break
		}
		open++
		branches = append(branches, workflow.Go(w, file, func() (none, error) {
			err := importFile(w, file)
			open--
			failed = failed || err != nil
			return none{}, err
		}))
	}
	for _, branch := range branches {
		if err := branch.Err(); err != nil {
			return none{}, err
		}
	}
	return none{}, nil
}

func importFile(w *workflow.Run, file string) error {
	if err := workflow.Do(w, fetchFile, file).Err(); err != nil {
		return err
	}
	return workflow.Do(w, loadFile, file).Err()
}
