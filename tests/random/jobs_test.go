package random

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// A job is a key of the relay with one named task, which it may cancel, or be purged with.

// job is the state of such a key.
type job struct {
	Canceled bool
	Outcomes int
	Wrong    []string
}

var (
	beginJob  = typed.Command[none, none]{Service: relayName, Name: "begin job"}
	cancelJob = typed.Command[none, none]{Service: relayName, Name: "cancel job"}
	purgeJob  = typed.Command[none, none]{Service: relayName, Name: "purge job"}
	jobAlarm  = typed.Command[none, none]{Service: relayName, Name: "job alarm", Internal: true}
	jobRuns   = typed.Command[int, none]{Service: relayName, Name: "job runs", Internal: true}
	jobDone   = typed.Command[none, none]{Service: relayName, Name: "job done", Internal: true}
	jobFailed = typed.Command[typed.Failure, none]{Service: relayName, Name: "job failed", Internal: true}
	showJob   = typed.Query[none, *job]{Service: relayName, Name: "show job"} // nil if the key is empty

	toil = typed.Task[none, none]{
		Service: relayName, Name: "toil", Then: jobDone, Else: jobFailed,
		Timeout: 800 * time.Millisecond, Retry: typed.Retry{Tries: 2}, AtOnce: 1,
	}

	// toiling has how many tasks run, by process. Those of a node that the simulator has killed may outlast its restart.
	toiling sync.Map
)

func jobMethods() typed.Methods {
	return typed.Methods{
		beginJob.By(onBeginJob), jobAlarm.By(onJobAlarm), toil.By(onToil), showJob.By(onShowJob),
		jobRuns.By(atJob(onJobRuns)),
		jobDone.By(atJob(func(_ *ringcore.Tx, j *job, _ none) { j.Outcomes++ })),
		purgeJob.By(atJob(func(tx *ringcore.Tx, _ *job, _ none) { tx.Purge() })),
		cancelJob.By(atJob(func(tx *ringcore.Tx, j *job, _ none) {
			j.Canceled = true
			tx.Cancel("toil")
		})),
		jobFailed.By(atJob(func(_ *ringcore.Tx, j *job, f typed.Failure) {
			j.Outcomes++
			if f.Canceled && !j.Canceled {
				j.Wrong = append(j.Wrong, "nobody has cancelled it")
			}
		})),
	}
}

func atJob[A any](change func(*ringcore.Tx, *job, A)) func(*ringcore.Tx, A) (none, error) {
	return typed.Update(func(tx *ringcore.Tx, j *job, args A) (none, error) {
		change(tx, j, args)
		return none{}, nil
	})
}

func onBeginJob(tx *ringcore.Tx, _ none) (none, error) {
	tx.Map("marks").Put(nil, nil)
	return none{}, errors.Join(toil.Named("toil").Start(tx, none{}), jobAlarm.At(tx, "alarm", tx.Now().Add(time.Second), none{}))
}

func onJobAlarm(tx *ringcore.Tx, _ none) (none, error) {
	tx.Map("marks").Put(nil, nil)
	return none{}, nil
}

func onJobRuns(tx *ringcore.Tx, j *job, atOnce int) {
	tx.Map("marks").Put(nil, nil)
	if atOnce > toil.AtOnce {
		j.Wrong = append(j.Wrong, fmt.Sprintf("%d tasks have run at once on a node", atOnce))
	}
	if j.Canceled || j.Outcomes > 0 {
		j.Wrong = append(j.Wrong, "a command of its task has run after the end")
	}
}

func onShowJob(tx *ringcore.Tx, _ none) (*job, error) {
	j, stored, err := typed.Records[job]{}.Get(tx, tx.Key())
	if _, marked := tx.Map("marks").Get(nil); !stored && !marked {
		return nil, err
	}
	return &j, err
}

// onToil reports twice, whether or not its context has ended, and may succeed even then.
func onToil(ctx context.Context, _ typed.Run, _ none) (none, error) {
	try, _ := taskcall.TryOf(ctx)
	count, _ := toiling.LoadOrStore(try.(taskcall.OnNode).Process(), new(atomic.Int64))
	running := count.(*atomic.Int64)
	atOnce := int(running.Add(1))
	defer running.Add(-1)
	for range 2 {
		_, _ = jobRuns.FromTask(context.WithoutCancel(ctx), atOnce) // the job notes one that should have failed
		system.Sleep(ctx, rand.N(time.Second/2))
	}
	if rand.N(3) == 0 {
		return none{}, errors.New("the other system is down")
	}
	return none{}, nil
}

// jobOrder is what the test knows of a job.
type jobOrder struct {
	key          string
	end          *typed.Command[none, none] // nil if the task is left alone
	begun, ended bool                       // acknowledged
}

// beginJobsSoon begins a few jobs in the next seconds, and cancels or purges most.
func (r *run) beginJobsSoon() {
	for _, end := range []*typed.Command[none, none]{nil, &cancelJob, &cancelJob, &purgeJob} {
		o := &jobOrder{key: fmt.Sprint("job ", len(r.jobs)), end: end}
		r.jobs = append(r.jobs, o)
		at := r.running()
		untilBegin := testcluster.Between(r.rand, time.Millisecond, 2*time.Second)
		untilEnd := testcluster.Between(r.rand, time.Millisecond, time.Second)
		purgedBefore := end == &purgeJob && r.rand.IntN(2) == 0 // a partition's first purge takes another way than the later ones
		r.relay.kicks.Go(func() {
			if purgedBefore {
				_, _ = purgeJob.Do(r.t.Context(), at, o.key, none{}) // the checks hold whether or not it runs
			}
			time.Sleep(untilBegin)
			_, err := beginJob.Do(r.t.Context(), at, o.key, none{})
			o.begun = err == nil
			time.Sleep(untilEnd)
			if o.begun && end != nil {
				_, err = end.Do(r.t.Context(), at, o.key, none{})
				o.ended = err == nil
			}
			time.Sleep(2 * time.Second) // no clock may be set back before its alarm
		})
	}
}

// wantJobsEnded checks that each job has had one outcome, unless it is purged. No call is pending any more.
func (r *run) wantJobsEnded() {
	for _, o := range r.jobs {
		j, err := showJob.Do(r.t.Context(), r.running(), o.key, none{})
		r.c.Must(err)
		purging := o.end == &purgeJob
		switch {
		case j == nil && o.begun && !purging:
			r.t.Errorf("%s is lost", o.key)
		case j != nil && purging && o.ended:
			r.t.Errorf("%s was purged, and is not empty: %+v", o.key, *j)
		case j != nil && (j.Outcomes != 1 || len(j.Wrong) > 0):
			r.t.Errorf("%s: Then and Else have run %d times, wrong %q", o.key, j.Outcomes, j.Wrong)
		}
	}
}
