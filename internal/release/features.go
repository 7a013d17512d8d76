package release

// Effect is what the use of a feature means for a rollback to a release that lacks it.
type Effect int

// The effects. All but Harmless need a hold.
const (
	Harmless  Effect = iota + 1 // the older release handles whatever it has left
	Permanent                   // the older release does not start once the cluster has committed its use
	Stored                      // the older release cannot handle some runs or calls; GET /v1/capabilities/stored counts them
	Passing                     // the older release treats some pending calls differently; nothing counts them
)

// Feature is the version of a capability that a release has brought.
type Feature struct {
	Release int
	Name    string
	Version int
	Effect  Effect
	Advice  string // what to do before such a rollback
}

const (
	finishCalls = "let them finish, and retry or drop the parked ones"
	removeRuns  = "wait until each has called Restart, or has ended and was removed by its Keep or by ringcore workflow free"
)

// storedPermits is the capability whose Stored counts no calls, but is 1 while the permits of tasks are records.
const storedPermits = "task-limits"

// Features has all of Ringcore's own capabilities, oldest first. A new capability, or a new version of one, needs a row.
var Features = []Feature{
	{1, "backup", 1, Harmless, ""},
	{1, "metadata", 2, Permanent, ""},

	{2, "browse", 1, Harmless, ""},
	{2, "exact", 1, Permanent, ""},
	{2, "kv-programs", 1, Harmless, ""},
	{2, "metadata", 4, Permanent, ""},
	{2, "observe", 1, Harmless, ""},
	{2, "plan", 1, Harmless, ""},

	{3, "backup", 2, Harmless, ""},
	{3, "deferred", 2, Permanent, ""},
	{3, "follow", 1, Harmless, ""},
	{3, "kv-programs", 2, Harmless, ""},
	{3, "metadata", 6, Permanent, ""},
	{3, "slowness", 1, Harmless, ""},

	{4, "call-traces", 1, Harmless, ""},
	{4, "cluster-time", 1, Harmless, ""},
	{4, "delivery", 1, Passing, "let the messages that wait for a missing method run, or park them: later ones would overtake them"},
	{4, "end-users", 1, Harmless, ""},
	{4, "json-calls", 1, Harmless, ""},
	{4, "key-view", 1, Harmless, ""},
	{4, "metadata", 7, Permanent, ""},
	{4, "pause", 1, Harmless, "expect paused services to run: that release knows no pause"},
	{4, "questions", 1, Stored, finishCalls},
	{4, "restore", 1, Passing, "let the tasks that timers have started finish: they would get another run.ID"},
	{4, "task-control", 1, Stored, finishCalls},

	{5, "end-users", 2, Harmless, ""},
	{5, "restore", 2, Harmless, "finish a restore that is under way"},
	{5, "task-control", 2, Harmless, "pause services whose running tasks must not start over, and let those finish"},
	{5, "workflow-journal", 1, Stored, removeRuns},
	{5, "workflow-packed", 1, Stored, removeRuns},

	{6, "leader-zones", 1, Harmless, "expect leaders in all zones: that release knows no leader zones"},
	{6, "metadata", 8, Permanent, ""},
	{6, "task-control", 3, Harmless, ""},
	{6, "workflow-watch", 1, Harmless, ""},

	{7, "call-traces", 2, Harmless, ""},
	{7, "feed-eras", 1, Harmless, "after a forced removal or a resize, expect watchers to lose their saved positions"},
	{7, "stream-checks", 1, Harmless, ""},
	{7, "task-limits", 1, Harmless, "expect tasks to run without their Limit: that release knows none"},
	{7, "workflow-queue", 1, Harmless, "let retried runs that wait for their schedule finish: they would go on at once"},
	{7, "metadata", 9, Permanent, "expect all services to behave as with unknown-fields=refuse under release 6, and as with warn before it"},
	{7, "service-watermarks", 1, Permanent, ""},

	{8, "delivery", 2, Harmless, ""},
	{8, "workflow-rerun", 1, Harmless, "expect a start to join the key's previous run despite Rerun, " +
		"a delayed CancelCommand to cancel whichever run it finds, and a step with over 256 KiB of arguments to hold its run"},

	{9, "log-replacement", 1, Harmless, ""},
	{9, "task-workers", 1, Stored, "list the remote tasks with By or drop them, let the tries on workers and the tasks and batches with a queue finish, " +
		"and remove the users with the role worker, which are counted too"},
	{9, "workflow-events", 1, Harmless, "expect SendOrStart to fail, its unread signals to start no further run, " +
		"and a delayed signal to reach whichever run it finds"},
	{9, "workflow-timeout", 1, Stored, "let the runs with a Timeout end, and free those that have failed after their timeout"},

	{10, "worker-timeout", 1, Stored, "let the tries that have begun with a WorkerTimeout finish"},
	{10, storedPermits, 2, Stored, "restart a node with --hold task-limits=1, which removes them, and check again"},
	{10, "leader-calls", 1, Harmless, "expect the calls of Internal commands by WhileLeading to fail"},
	{10, "workflow-executions", 1, Stored, "let the messages and timers of Begin and Only run, let the cancelled runs with StopOnCancel " +
		"end, and let runs answer their requests. Expect Begin, Only and requests to fail, and past runs to be unreadable"},
	{10, "workflow-branches", 1, Stored, "let the runs with branches finish. Release 9 would hold them until the next upgrade"},
	{10, "workflow-labels", 1, Harmless, "expect Find to fail. Runs keep their labels"},
	{10, "task-options", 1, Stored, "let the tasks that were started with With finish, and the runs that have such a batch. " +
		"Retry or drop the parked tasks"},
}
