// Porting has the listings of docs/learn/coming-from-temporal.md: a program that copies the tables of a database.
package main

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

type none = struct{}

// copier calls the other system. It copies a table, and returns the number of rows.
type copier = func(ctx context.Context, run typed.Run, table string) (int, error)

func main() {
	cli.Main(ringcore.Config{Services: services(logOnly), WithoutKV: true})
}

func services(rows copier) []ringcore.Service {
	return []ringcore.Service{
		workflow.Service("sync",
			copyTable.By(onCopyTable), copyRows.By(rows),
			copyAll.By(onCopyAll),
			migrate.By(onMigrate), approved, sampling,
			onboard.By(onOnboard), progress.By(typed.Read(onProgress)),
			refresh.By(onCopyTable),
			poll.By(onPoll),
			backUp.By(onBackUp), copyEach(rows),
			copyInTime.By(onCopyTable),
			catchUp.By(onCatchUp), changed,
			handOff.By(onHandOff),
			supervise.By(onSupervise),
			rotate.By(onRotate), newPassword.By(appendPlus),
			typed.Around(translateErrors),
		),
		typed.Service("jobs", request.By(typed.Update(onRequest)), copyJob.By(rows), copied.By(typed.Update(onCopied))),
	}
}

// logOnly stands in for the other system.
func logOnly(ctx context.Context, run typed.Run, table string) (int, error) {
	typed.Logger(ctx).Info("copying", "table", table, "task", run.ID)
	return 100, nil
}

// appendPlus stands in for a system that replaces a password.
func appendPlus(_ context.Context, _ typed.Run, old Secret) (Secret, error) { return old + "+", nil }
