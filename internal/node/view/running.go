package view

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/services/tries"
)

// addProgress says where the listed tasks run, and what they have last reported. That is only in the memory of a try's
// node, which may be any member: a try goes on when its partition gets another leader. The tries of a member that
// does not answer, or is too old for the question, look like tasks that wait.
func (v *View) addProgress(ctx context.Context, c *Cluster, service string, listed []listedCall) {
	q := Question{What: "progress", Service: service}
	byIdentity := make(map[uint64]*listedCall)
	for i := range listed {
		if call := &listed[i]; call.identity != 0 {
			q.Tasks = append(q.Tasks, call.identity)
			byIdentity[call.identity] = call
		}
	}
	if len(q.Tasks) == 0 {
		return
	}
	_, members, err := SelectMembers(v.node, "")
	if err != nil {
		return
	}
	answers, _ := AskMembers[map[uint64]tries.Progress](ctx, v.Report, c, members, q)
	now := c.Clocks.Now().UTC()
	for node, running := range answers {
		for identity, progress := range running {
			call := byIdentity[identity]
			if call != nil && now.Add(-progress.Age).After(call.RunningSince) { // of two tries, the later one counts
				call.showRunning(node, progress, now)
			}
		}
	}
}

func (call *listedCall) showRunning(node string, progress tries.Progress, now time.Time) {
	call.Node = node
	call.Worker = progress.Worker
	call.RunningSince = now.Add(-progress.Age)
	call.Note = progress.Note
	call.LastBeat = time.Time{}
	if progress.SinceBeat != nil {
		call.LastBeat = now.Add(-*progress.SinceBeat)
	}
	call.task = nil // it waits for no Limit
}
