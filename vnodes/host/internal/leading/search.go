package leading

import (
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// An idle partition elects a leader only when a request needs one. So a replica that knows no leader, or only one that is
// down, sends a request that runs nothing: an empty batch. The router finds the leader for it, or has one elected, by the
// same rules as for any caller. That also works from a replica that cannot take part in an election itself.

// The pauses between the requests of one search. The first lets a hand-over that is under way end by itself.
const (
	firstSearchPause = 50 * time.Millisecond
	lastSearchPause  = 5 * time.Second
)

// search is the state of a slot that knows no leader.
type search struct {
	next    time.Time // of the next request
	backoff system.Backoff
	asking  atomic.Bool // a request is under way
}

func (s *search) restart() {
	s.backoff = system.Backoff{First: firstSearchPause, Limit: lastSearchPause}
	s.next = time.Now().Add(s.backoff.Next())
}

// search sends the next request for a slot, if that is due.
func (l *Part) search(svc *service.Service, p ring.Partition) {
	s := l.searches[svc.Slot(p)]
	if s == nil {
		s = new(search)
		s.restart()
		l.searches[svc.Slot(p)] = s
	}
	if s.asking.Load() || time.Now().Before(s.next) || l.closed.Load() {
		return
	}
	s.next = time.Now().Add(s.backoff.Next())
	s.asking.Store(true)
	l.env.Tasks.Go(func() {
		defer s.asking.Store(false)
		_, err := l.env.Config.Command(l.env.Ctx, svc.Name, wire.Call{Key: []byte(l.keys()[p]), Flags: wire.CallBatch})
		if err != nil {
			l.env.Log.Debug("no leader found for WhileLeading", "service", svc.Name, "partition", p, "err", err)
		}
	})
}

// hurrySearches ends their long pauses, because a node has come or gone.
func (l *Part) hurrySearches() {
	for _, s := range l.searches {
		s.restart()
	}
}
