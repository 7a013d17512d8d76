//go:build !released

package lots

import (
	"strconv"

	"github.com/ringcore/ringcore/workflow"
)

// Both of these pass so many jobs through three tasks each, and return how many steps those have done.
var (
	// Pool has a branch for each job, and eight of them at a time.
	Pool = workflow.Workflow[int, int]{Service: "flows", Name: "pool", Resident: true}
	// Family has a child for each job.
	Family = workflow.Workflow[int, int]{Service: "flows", Name: "family", Resident: true}
)

func branchFlows() []workflow.Part { return []workflow.Part{Pool.By(onPool), Family.By(onFamily)} }

func jobOf(i int) Job { return Job{Order: strconv.Itoa(i), Customer: "customer-00421337", Steps: 3} }

func onPool(w *workflow.Run, jobs int) (int, error) {
	const atOnce = 8
	var all []*workflow.Future[Job]
	running := 0
	for i := range jobs {
		if err := w.Until(func() bool { return running < atOnce }); err != nil {
			return 0, err
		}
		running++
		all = append(all, workflow.Go(w, strconv.Itoa(i), func() (Job, error) {
			defer func() { running-- }()
			return onCount(w, jobOf(i))
		}))
	}
	return stepsDone(all)
}

func onFamily(w *workflow.Run, jobs int) (int, error) {
	var all []*workflow.Future[Job]
	for i := range jobs {
		all = append(all, workflow.Child(w, Count, w.Key()+"/"+strconv.Itoa(i), jobOf(i)))
	}
	return stepsDone(all)
}

func stepsDone(all []*workflow.Future[Job]) (steps int, _ error) {
	for _, f := range all {
		j, err := f.Wait()
		if err != nil {
			return 0, err
		}
		steps += j.Done
	}
	return steps, nil
}
