package deferred

import (
	"slices"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// A try (an attempt of a task) keeps running when its node stops leading the partition. So before a new leader starts
// any task, it takes a survey: it asks all members which tries of the partition they still run. It leaves those tasks
// alone, and asks again until the tries have ended.
//
// The survey misses no try on a node that answers. A node registers a try during the step (the leader's internal
// command) that picks it, and the survey begins only after a step of the new leader, when no earlier leader's step can
// succeed any more.

// tenure identifies an unbroken period in which this replica leads. Two steps have the same tenure only if no other
// replica has led between them.
type tenure struct {
	term   uint64
	gen    uint64     // the version of the list of replicas: a sole replica has no terms, but may move away and back
	policy ring.Epoch // the version of the ring's policy: a sole replica may have had others for a while
	relays bool       // whether all members let tries outlast a change of leader: see tasks.Relays
}

// lead is what a leader knows of the tries that have begun before its tenure. Steps and tries share its map and slices,
// so those are replaced and never changed.
type lead struct {
	tenure   tenure
	lastID   uint64 // the highest ID of the partition's calls when the tenure began
	surveyed bool

	elsewhere map[uint64]bool // the tasks whose tries have begun under an earlier leader, and still run
	doubted   uint64          // tasks up to this ID may be running on a node that has not answered
	busy      []ring.NodeID   // the nodes that run the tries in elsewhere
	hosts     []ring.NodeID   // the other nodes that had any try at the first survey, also an abandoned one
}

// survey is the answers of the nodes that a leader has asked.
type survey struct {
	of       *lead
	answers  map[ring.NodeID]tries.Answer
	complete bool
}

func (r *runner) relays() bool { return tasks.Relays(r.Config.Capability) }

func (r *runner) partition() tries.Partition {
	return tries.Partition{Service: r.v.ID.Service, Number: r.v.ID.Partition, Of: r.v.Service.Partitions}
}

func (r *runner) tenureOf(leader calls.Leader) tenure {
	return tenure{term: leader.Term(), gen: r.v.Gate().Gen, policy: r.Rings.Ring().Policy.Changed, relays: r.relays()}
}

// beginLead is called after the first step of a tenure. It resets what is known of earlier tries, so that a survey
// follows, and has all tasks scanned again.
func (r *runner) beginLead(t tenure, lastID uint64) {
	r.lead = &lead{tenure: t, lastID: lastID}
	if first, listed := r.lanes[hidden.Tasks]; listed {
		r.noticeTasks(first)
	}
}

// survey asks in the background which tries still run, if there may be any.
func (r *runner) survey() {
	l := r.lead
	if l == nil || r.surveying {
		return
	}
	nodes, pause := l.busy, recheck
	if !l.surveyed {
		nodes = []ring.NodeID{r.Node}
		pause = 0
		if l.tenure.relays {
			nodes = append(nodes, r.Transfers.Others()...)
		}
	}
	if len(nodes) == 0 {
		return
	}
	r.surveying = r.Tasks.Go(func() {
		system.Sleep(r.Ctx, pause)
		answers := r.Tries.Ask(r.Ctx, nodes, tries.Question{Partition: r.partition()})
		if r.Ctx.Err() == nil {
			r.post(func(n *news) { n.survey = &survey{of: l, answers: answers, complete: len(answers) == len(nodes)} })
		}
	})
}

// endSurvey records which earlier tries still run. After the first survey, or if some have ended, it has the skipped
// tasks scanned again.
func (r *runner) endSurvey(s *survey) {
	r.surveying = false
	l := r.lead
	if s.of != l {
		return
	}
	if !s.complete {
		l.doubted = l.lastID
	}
	if !s.complete && l.surveyed {
		r.Log.Info("a node that ran tasks is gone, so its unfinished ones begin again", "service", r.v.Service.Name, "partition", r.v.ID.Partition)
	}
	elsewhere := make(map[uint64]bool)
	l.busy = nil
	for node, a := range s.answers {
		earlier := slices.DeleteFunc(a.Running, func(task uint64) bool { return l.surveyed && !l.elsewhere[task] })
		for _, task := range earlier {
			elsewhere[task] = true
		}
		if len(earlier) > 0 {
			l.busy = append(l.busy, node)
		}
		hasTries := len(earlier) > 0 || a.Executing || a.Succeeded
		if hasTries && !l.surveyed && node != r.Node {
			l.hosts = append(l.hosts, node)
		}
	}
	if ts := r.tasks; ts != nil && (!l.surveyed || len(elsewhere) < len(l.elsewhere)) {
		ts.backlog.Notice(ts.passed)
		ts.passed = tasks.End.Time
	}
	l.elsewhere = elsewhere
	l.surveyed = true
}
