// Package services has what the nodes of make bench NAME=sustained run besides kv. It uses only the released API.
package services

import (
	"context"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Keep is how long an ended run of Brief is kept: long enough to be flushed before its removal.
const Keep = time.Minute

var (
	// Edit replaces the text of a note, and returns the note's version.
	Edit = typed.Command[string, int]{Service: "notes", Name: "edit"}
	// Version returns a note's version.
	Version = typed.Query[struct{}, int]{Service: "notes", Name: "version"}
	// Kept returns its argument. Its runs outlast the benchmark, and give the files their size.
	Kept = workflow.Workflow[string, string]{Service: "flows", Name: "kept", Keep: 24 * time.Hour}
	// Brief runs three tasks, each of which adds one to its argument.
	Brief = workflow.Workflow[int, int]{Service: "flows", Name: "brief", Keep: Keep}

	step = typed.Task[int, int]{Service: "flows", Name: "step"}
)

type note struct {
	Version int
	Text    string
}

func onEdit(_ *ringcore.Tx, n *note, text string) (int, error) {
	n.Version++
	n.Text = text
	return n.Version, nil
}

func onVersion(tx *ringcore.Tx, _ struct{}) (int, error) {
	n, _, err := typed.Records[note]{}.Get(tx, tx.Key())
	return n.Version, err
}

func threeTasks(w *workflow.Run, n int) (_ int, err error) {
	for i := 0; i < 3 && err == nil; i++ {
		n, err = workflow.Do(w, step, n).Wait()
	}
	return n, err
}

// All returns the services.
func All() []ringcore.Service {
	return []ringcore.Service{
		typed.Service("notes", Edit.By(typed.Update(onEdit)), Version.By(onVersion)),
		workflow.Service("flows",
			Kept.By(func(_ *workflow.Run, text string) (string, error) { return text, nil }),
			Brief.By(threeTasks),
			step.By(func(_ context.Context, _ typed.Run, n int) (int, error) { return n + 1, nil })),
	}
}
