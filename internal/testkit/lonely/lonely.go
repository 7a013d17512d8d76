package lonely

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// World is what a host needs to know of its cluster.
type World interface {
	host.Rings
	host.Transfers
	host.Dialer
}

// New returns a World whose ring never changes.
func New(r *ring.Ring) World { return &lonely{r} }

type lonely struct{ ring *ring.Ring }

var errAlone = errors.New("there is no other node")

func (l *lonely) Ring() *ring.Ring                                       { return l.ring }
func (l *lonely) Changed() <-chan struct{}                               { return nil }
func (l *lonely) Fetch(context.Context, ring.Epoch, ring.NodeID) error   { return nil }
func (l *lonely) Sessions() []host.Session                               { return nil }
func (l *lonely) Outcome(string) (committed, known bool)                 { return false, false }
func (l *lonely) Commit(context.Context, host.Session) error             { return errAlone }
func (l *lonely) Abort(context.Context, host.Session, string) error      { return errAlone }
func (l *lonely) LeaderContact() time.Duration                           { return 0 }
func (l *lonely) Others() []ring.NodeID                                  { return nil }
func (l *lonely) Keepers() []ring.NodeID                                 { return nil }
func (l *lonely) Alone() bool                                            { return false }
func (l *lonely) Leaving() bool                                          { return false }
func (l *lonely) Dial(context.Context, ring.NodeID) (host.Stream, error) { return nil, errAlone }
