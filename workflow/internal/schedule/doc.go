// Package schedule starts the runs of schedules, and watches their outcomes.
//
// A [Set] has the schedules of one service. One key of that service has a [Record] for each, and decides about each due
// time once. The runs have keys of their own:
//
//	the schedules' key                  a run's key
//	onAlarm, onTrigger ───────────────→ onIsOpen, at each run that may be open; not if runs may overlap
//	onWasOpen          ───────────────→ onStartDue, at the new run
//	onStartedDue
//	onReport           ←─────────────── the run starts, ends or is retried, or gets onAskReport
//	onAskToAdmit       ←──────────────→ a retried run, which waits for the answer; not if runs may overlap
//
// watch.go has the one rule by which a schedule warns. The package starts no goroutine.
package schedule
