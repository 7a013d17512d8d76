package random

import (
	"time"

	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// tableEpisodes returns an episode for each row that is no fault, under the row's name.
func tableEpisodes() (all []episode) {
	for _, row := range disturbance.Where(func(row disturbance.Row) bool { return row.Kind&disturbance.Faults == 0 }) {
		weight := 0.25
		if row.Kind&(disturbance.Changes|disturbance.Damage) != 0 { // they move or rebuild data
			weight = 1.25
		}
		if row.Name == disturbance.Named("bucket mode").Name { // it converts the records of the switching workloads
			weight = 4
		}
		possible := func(r *run) bool { return r.Possible(row) && (row.Erases == 0 || survivesALoss(r)) }
		all = append(all, episode{row.Name, weight, possible, func(r *run) { r.play(row) }})
	}
	return all
}

// play plays a row alone, or with a fault that begins just before or after it. Damage meets no fault, and a forced change only
// a later one, since the two together could take a second copy.
func (r *run) play(row disturbance.Row) {
	wasSingle := r.single
	r.single = wasSingle || row.Name == "replicas of a service" || row.Name == "fewer replicas" && r.Replicas == 2 // it may come to be
	when := r.rand.IntN(4)
	if when == 0 && row.Planned && row.Needs&disturbance.Calm == 0 {
		r.fault()
		r.sleep(time.Millisecond, 3*time.Second)
	}
	r.Begin(row, r.RandomVictim(row))
	r.single = wasSingle || r.LeastReplicas() == 1
	if faultFollows := when == 1 || when == 2; faultFollows && row.Kind != disturbance.Damage {
		r.sleep(time.Millisecond, time.Second)
		r.fault()
	}
	r.hold(max(row.Lasts, testcluster.Between(r.rand, 300*time.Millisecond, 40*time.Second)))
}
