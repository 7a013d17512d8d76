package release

import "fmt"

// costs says what a cluster does without while a feature is held back, by its name and version.
var costs = map[string]string{
	"exact=1":              "no bucket can be exact",
	"metadata=4":           "there are no users, join tokens, hashes or change feeds, and modes and replicas of services cannot change",
	"deferred=2":           "services have no timers, messages, tasks or maps",
	"metadata=6":           "there is no resize, archive, standby or removal of a service",
	"delivery=1":           "a message that waits for a missing method holds up those of other keys",
	"metadata=7":           "a promotion cannot be rehearsed, and an old primary is demoted instead of superseded",
	"questions=1":          "Ask fails",
	"restore=1":            "restore refuses --missing, and tasks of restored timers get another run.ID",
	"task-control=1":       "tasks have no Named or Ask, and start over at a change of leader",
	"workflow-journal=1":   "runs keep their older format, and Each holds its run",
	"workflow-packed=1":    "runs keep a format that needs more records",
	"metadata=8":           "one service in trouble stops backups, the archive and a standby's import for all services",
	"metadata=9":           "unknown-fields cannot be set",
	"service-watermarks=1": "no service's tombstones are collected while one service is lacking",
	"task-limits=2":        "limits work as in release 9: a cut of 10 s cancels a limited try on a worker, and several faults at once can exceed a limit",
	"task-workers=1":       "workers are refused, so remote tasks wait, and a task with a Queue cannot be started",
	"worker-timeout=1":     "a silent worker's try is given up after 30 s despite a WorkerTimeout, its late success is dropped, and a broken link between nodes can stall workers",
	"workflow-timeout=1":   "a workflow with a Timeout cannot start runs",

	"workflow-executions=1": "requests, Begin and Only fail, a replaced run leaves nothing, and a cancel interrupts one wait despite StopOnCancel",
	"workflow-branches=1":   "a run is held when it calls workflow.Go",
	"task-options=1":        "a task with With cannot be started, and a run is held at such a step",
}

// cost says what a hold that excludes f costs.
func (f Feature) cost() string {
	feature := fmt.Sprintf("%s=%d", f.Name, f.Version)
	if text, ok := costs[feature]; ok {
		return text
	}
	return "whatever needs " + feature + " fails with not_supported, or works as before"
}
