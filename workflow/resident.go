package workflow

import "github.com/ringcore/ringcore/workflow/internal/replay"

// This file has the turns of a workflow with Resident. internal/replay/resident.go says why they equal replays.

func (t *turn) isResident() bool {
	d := t.service.workflows[t.Header.Workflow]
	return d != nil && d.resident
}

// advanceResident is advance for such a workflow.
func (t *turn) advanceResident() error {
	r := t.takeResident()
	stays := false
	defer func() { // also if the node abandons this command
		if r != nil && !stays {
			r.Leave()
		}
	}()
	if r != nil && !r.Resume(t.Run) {
		r.Leave()
		r = nil
	}
	if r == nil {
		r = t.load()
		r.AllowResidence()
	}
	if err := t.play(r); err != nil {
		return err
	}
	stays = r.Stay()
	return nil
}

// takeResident returns nil unless the run's function waits in memory.
func (t *turn) takeResident() *replay.Replay {
	r, _ := t.Residents().TakeResident().(*replay.Replay)
	return r
}

// dismissResident ends the run's function if that waits in memory, so that the next turn is a replay.
func (t *turn) dismissResident() {
	if !t.isResident() {
		return
	}
	if r := t.takeResident(); r != nil {
		r.Leave()
	}
}
