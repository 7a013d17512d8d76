package resp

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

const (
	maxBacklog       = 16 << 20 // bytes of notifications that a subscriber may be behind
	notificationSize = 160      // without its key
	wakeEvery        = 64 << 10 // bytes of notifications after which subscribers are woken, even if more are at hand
)

// errWoken interrupts the read of a connection that has notifications to send.
var errWoken = errors.New("notifications are waiting")

// notification is a change of a key in a database. A server's notifications form one list, which all its
// subscribers read, so their number does not add to its memory.
type notification struct {
	db                 int
	key, event         string
	keyspace, keyevent string // the channels
	offset             int    // bytes of the list up to here
	next               atomic.Pointer[notification]
}

// inbox is a connection's place in the list.
type inbox struct {
	nc    net.Conn
	sent  atomic.Pointer[notification] // the last that it has handled; nil while it follows no database
	woken atomic.Bool                  // its read is interrupted, and it has not looked since
}

// take returns the next notification, or nil.
func (in *inbox) take() *notification {
	sent := in.sent.Load()
	if sent == nil {
		return nil
	}
	n := sent.next.Load()
	if n == nil || !in.sent.CompareAndSwap(sent, n) {
		return nil
	}
	return n
}

// feeds has one watcher for each database that has subscribers.
type feeds struct {
	starting [engine.Databases]system.LongLock // held to join; taken before mu

	mu      sync.Mutex
	last    *notification
	inboxes map[*inbox]dbSet
	members [engine.Databases]int                // inboxes that follow each database
	stop    [engine.Databases]context.CancelFunc // of its watcher, which runs while there are members
}

// join makes in receive all changes of db from now on.
func (f *feeds) join(s *server, db int, in *inbox) error {
	f.starting[db].Lock()
	defer f.starting[db].Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.members[db] == 0 {
		f.mu.Unlock()
		w, err := s.store.Watch(s.ctx, databases[db])
		f.mu.Lock()
		if err != nil {
			return err
		}
		ctx, stop := context.WithCancel(s.ctx)
		f.stop[db] = stop
		s.goroutines.Go(func() { f.run(ctx, db, w) })
	}
	if f.last == nil {
		f.last = &notification{}
		f.inboxes = map[*inbox]dbSet{}
	}
	in.sent.CompareAndSwap(nil, f.last)
	if !f.inboxes[in].has(db) {
		f.inboxes[in] |= 1 << db
		f.members[db]++
	}
	return nil
}

// keep makes in leave all databases but dbs.
func (f *feeds) keep(in *inbox, dbs dbSet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.narrow(in, dbs)
}

// narrow is keep with mu held.
func (f *feeds) narrow(in *inbox, dbs dbSet) {
	joined := f.inboxes[in]
	for db := range f.members {
		if joined.has(db) && !dbs.has(db) {
			f.members[db]--
			if f.members[db] == 0 {
				f.stop[db]()
			}
		}
	}
	joined &= dbs
	if joined != 0 {
		f.inboxes[in] = joined
		return
	}
	delete(f.inboxes, in)
	in.sent.Store(nil)
}

// run distributes w's changes.
func (f *feeds) run(ctx context.Context, db int, w *feed.Watcher) {
	for wokenAt := 0; ctx.Err() == nil; {
		c, err := w.Next(ctx)
		if err != nil && feed.Transient(err) {
			continue
		}
		f.mu.Lock()
		if ctx.Err() == nil { // after ctx, the members are the next watcher's
			if err == nil {
				f.add(db, &c)
			}
			if err != nil || !w.Buffered() || f.last.offset-wokenAt > wakeEvery {
				f.wake(db, err != nil)
				wokenAt = f.last.offset
			}
		}
		f.mu.Unlock()
	}
}

// add appends the notifications of c. mu is held.
func (f *feeds) add(db int, c *feed.Change) {
	events := []string{c.Event}
	if c.Event == "set" && !c.Expires.IsZero() && !c.KeptExpiry {
		events = append(events, "expire")
	}
	keyspace, keyevent := channelPrefixes(db)
	channel := keyspace + string(c.Key)
	for _, event := range events {
		n := &notification{
			db: db, key: channel[len(keyspace):], event: event, keyspace: channel, keyevent: keyevent + event,
			offset: f.last.offset + notificationSize + len(c.Key),
		}
		f.last.next.Store(n)
		f.last = n
	}
}

// wake makes the subscribers of db look at the list, and those that would otherwise fall far behind in it. It
// disconnects a subscriber rather than let it miss a notification. mu is held.
func (f *feeds) wake(db int, lost bool) {
	for in, dbs := range f.inboxes {
		switch behind := f.last.offset - in.sent.Load().offset; {
		case lost && dbs.has(db), behind > maxBacklog:
			socket.Abort(in.nc)
			f.narrow(in, 0)
		case (dbs.has(db) || behind > maxBacklog/16) && !in.woken.Swap(true):
			_ = in.nc.SetReadDeadline(time.Now()) // fails only if it is closed
		}
	}
}
