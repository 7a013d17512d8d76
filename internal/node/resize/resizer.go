package resize

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

const (
	followEvery    = 50 * time.Millisecond  // how often the children get what has changed, while other members copy
	retryAfter     = 250 * time.Millisecond // after a failure in the phase of copying
	longQuery      = 300 * time.Millisecond // a pause waits this long for queries; a narrowed coverage query this old puts the ballot off
	proposeTimeout = 5 * time.Second        // of the proposal that cancels a resize or gives a ballot up
	stopGrace      = 500 * time.Millisecond // for the former vnodes to close before their successors open
)

// Node is what a Resizer needs of the node that runs it.
type Node interface {
	// Vnodes returns the vnodes that serve.
	Vnodes() *host.Manager
	// OpenVnodes opens those of the ring in force from their files.
	OpenVnodes() (*host.Manager, error)
	// UseVnodes makes next the vnodes that serve.
	UseVnodes(next *host.Manager)
	// OpenFiles is host.Config.OpenFiles for a ring of q partitions.
	OpenFiles(q int) int
	// Fail stops the node. It does not wait.
	Fail(err error)
}

// Config is the parts of a node that a resize involves. Only Trips and Failpoint may be nil.
type Config struct {
	Node      Node
	Self      metadata.Member
	Meta      *metadata.Store
	Router    *dataplane.Router
	Live      *dataplane.Liveness
	Trips     *roundtrip.Table
	Log       *slog.Logger
	Failpoint func(wire.Failpoint) error
}

// stage is how far a Resizer's job has come.
type stage int

const (
	uncopied stage = iota // there is no job, or it has not copied all slots yet
	copied                // it may take part in a ballot
	sealed                // it has sealed its copies in the present ballot, and can switch to them
)

// Resizer does this node's part of resizes. The goroutine of Run owns all fields but shown.
type Resizer struct {
	cfg Config

	job      *host.Resize // nil unless slots are being split
	stage    stage
	begun    ring.Epoch // of the job's resize
	reported ring.Epoch // the basis of the last phase that is reported
	rested   time.Time  // no new ballot before this
	ballots  int        // the number of failed ones, from which rested was computed
	untidy   bool       // files of another size may exist

	shown atomic.Pointer[status]
}

// New returns a Resizer, which does nothing before Run.
func New(cfg Config) *Resizer { return &Resizer{cfg: cfg, untidy: true} }

// status is what other goroutines see of a Resizer.
type status struct {
	job     *host.Resize
	waiting string
}

// Progress is one node's part of a resize.
type Progress struct {
	Copied  int64  `json:"copied"` // records
	Total   int64  `json:"total"`
	Waiting string `json:"waiting,omitempty"` // why it does not go on
}

// Progress says how far this node has come. Any goroutine may call it.
func (z *Resizer) Progress() Progress {
	s := z.shown.Load()
	if s == nil {
		return Progress{}
	}
	p := Progress{Waiting: s.waiting}
	if s.job != nil {
		p.Copied, p.Total = s.job.Progress()
	}
	return p
}

// Run follows the State until ctx ends.
func (z *Resizer) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := z.cfg.Meta.Changed() // before the State, so that no change is missed
		st := z.cfg.Meta.State()
		var again <-chan time.Time
		switch {
		case !st.Current(z.cfg.Self.ID): // it is about to stop, or to return to another cluster
		case st.Ring.Q() != z.cfg.Node.Vnodes().Ring().Q():
			if err := z.switchOver(ctx); err != nil {
				z.cfg.Node.Fail(fmt.Errorf("open the vnodes of the resized ring: %w", err))
				<-ctx.Done()
			}
			continue
		case st.Resize != nil:
			again = time.After(z.step(ctx, st))
		default:
			z.discard(ctx)
		}
		select {
		case <-changed:
		case <-again:
		case <-ctx.Done():
		}
	}
	if z.job != nil {
		z.note(ctx, "copies not closed cleanly", z.job.Close())
	}
}

func (z *Resizer) note(ctx context.Context, message string, err error) {
	if err != nil && ctx.Err() == nil {
		z.cfg.Log.Warn(message, "err", err)
	}
}

// forget drops the job, which is closed or has become the host.
func (z *Resizer) forget() {
	z.job = nil
	z.stage = uncopied
	z.reported = 0
}

// discard deletes the files of other sizes. The State has shown that they are not needed: it is durable from the promise
// on, so it cannot be one from before a switch.
func (z *Resizer) discard(ctx context.Context) {
	z.shown.Store(nil)
	if z.job == nil && !z.untidy {
		return
	}
	if z.job != nil {
		z.job.Resume()
	}
	err := z.cfg.Meta.Persist() // and a restart must not return to a State that needs them
	switch {
	case err != nil && z.job != nil:
		err = errors.Join(err, z.job.Close())
	case z.job != nil:
		err = z.job.Discard()
	case err == nil:
		err = z.cfg.Node.Vnodes().RemoveOtherSizes()
	}
	z.forget()
	z.untidy = err != nil
	z.note(ctx, "files of another ring size not deleted", err)
}

func (z *Resizer) pass(p wire.Failpoint) error {
	if hook := z.cfg.Failpoint; hook != nil {
		return hook(p)
	}
	return nil
}

// switchOver replaces the vnodes by those of the ring in force.
func (z *Resizer) switchOver(ctx context.Context) (err error) {
	old := z.cfg.Node.Vnodes()
	began := time.Now()
	_ = z.pass(wire.ResizeSwitch) // nothing can fail here
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		old.Stop()
	}()
	defer func() { <-stopped }()
	grace := time.After(stopGrace)
	// Before the children take writes: a recovery from an earlier State would delete them.
	if err := z.cfg.Meta.Persist(); err != nil {
		return fmt.Errorf("the switch is not saved, so this node stops; see to its disk and start it again: %w", err)
	}
	select {
	case <-stopped:
	case <-grace:
	}
	var next *host.Manager
	switch {
	case z.stage == sealed:
		next, err = z.job.Switch()
	case z.job != nil:
		err = errors.Join(errors.New("the switch was committed without this node's seal"), z.job.Close())
	default: // it has restarted since the seal
		next, err = z.cfg.Node.OpenVnodes()
	}
	z.forget()
	if err != nil {
		return err
	}
	next.InheritRepairs(old)
	z.cfg.Node.UseVnodes(next)
	z.cfg.Log.Info("ring resized", "partitions", next.Ring().Q(), "elapsed", time.Since(began))
	_ = z.pass(wire.ResizeSwitched)
	<-stopped
	z.shown.Store(nil)
	old.AwaitQueries(ctx)
	z.note(ctx, "former vnodes not closed cleanly", old.Delete())
	z.untidy = true
	z.discard(ctx)
	return nil
}
