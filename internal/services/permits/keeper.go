package permits

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// nudgeTime limits a nudge.
const nudgeTime = time.Second

// keeper grants the permits of all tasks, for as long as its replica leads the home.
//
// Whatever it tells a desk is the reply to a command. The host sends that only when all that the command has read and written
// is committed, and the replica has been found to lead. So a keeper needs no care for its predecessors and successors. Between
// commands it only plans: its goroutine runs the ledgers' timers, and nudges the desks for which it has news.
type keeper struct {
	*Broker
	ctx     context.Context // ends with the lead
	term    uint64          // random
	began   time.Time       // on the real clock
	woken   chan struct{}
	started sync.Once

	mu        sync.Mutex // guards the rest
	head      head
	doubted   time.Time // head.Since on the real clock
	greeted   time.Time // when the members that head.Confirmed lacks were last nudged
	slotsFrom time.Time // no slot of an earlier keeper is later
	books     []*book
	byName    map[Name]*book // under each name of its task
}

func newKeeper(ctx context.Context, b *Broker) *keeper {
	return &keeper{Broker: b, ctx: ctx, term: firstNumber(), began: time.Now(), slotsFrom: b.Now(), woken: make(chan struct{}, 1)}
}

// loadKeeper reads all records. Their leases begin anew, since an earlier keeper may have renewed them until now.
func loadKeeper(ctx context.Context, b *Broker, tx store) (_ *keeper, err error) {
	k := newKeeper(ctx, b)
	tx.Ascend(nil, func(key []byte, r vnodes.Record) bool {
		if r.Flags&vnodes.FlagTombstone != 0 {
			return true
		}
		if err = k.load(tx, key, r.Value); err != nil {
			err = fmt.Errorf("read the permits' record %q: %w", key, err)
		}
		return err == nil
	})
	if k.head.Doubt != "" {
		k.slotsFrom = k.slotsFrom.Add(maxLead + catchUp)
	}
	return k, err
}

func (k *keeper) load(tx store, key, value []byte) error {
	switch key[0] {
	case headTag:
		err := json.Unmarshal(value, &k.head)
		k.doubted = k.began.Add(-max(tx.Now().Sub(k.head.Since), 0))
		return err
	case permitTag:
		var r record
		if err := json.Unmarshal(value, &r); err != nil {
			return err
		}
		k.book(r.Names).add(r, k.began)
	case delayTag:
		var d storedDelay
		if err := json.Unmarshal(value, &d); err != nil {
			return err
		}
		k.book(d.Names).loadDelay(string(key), &d, tx.Now(), k.Now())
	}
	return nil
}

// book returns the book of the task that has any of the names. If they have had different books, it merges those.
func (k *keeper) book(names []Name) (found *book) {
	for _, name := range names {
		switch b := k.byName[name]; {
		case b == nil, b == found:
		case found == nil:
			found = b
		default:
			found.absorb(b)
			k.books = slices.DeleteFunc(k.books, func(other *book) bool { return other == b })
			k.rename(found, b.names)
		}
	}
	if found == nil {
		found = newBook()
		k.books = append(k.books, found)
	}
	k.rename(found, names)
	return found
}

func (k *keeper) rename(b *book, names []Name) {
	for _, name := range names {
		if k.byName[name] != b {
			put(&k.byName, name, b)
			b.names = append(b.names, name)
		}
	}
}

func (k *keeper) command(tx store, cmd []byte) ([]byte, error) {
	var r request
	if err := json.Unmarshal(cmd, &r); err != nil || !r.isValid() {
		return nil, wire.ErrBody
	}
	k.started.Do(k.start)
	defer system.Wake(k.woken)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.updateHead(tx, &r)
	answer := reply{Term: k.term}
	switch {
	case k.head.refuses():
		answer.Refused = k.head.Doubt
	case r.Sync != nil:
		k.serve(tx, r.From, r.Sync, &answer)
	}
	return json.Marshal(&answer)
}

func (r *request) isValid() bool {
	if r.Sync == nil {
		return r.Greeting != nil
	}
	return len(r.Sync.Names) > 0 && r.Sync.Report != nil
}

// serve answers a sync. Releases, claims and renewals count in any case. The report counts, and the desk gets grants, only if
// the keeper has had all earlier reports. Otherwise the desk is told to begin anew.
func (k *keeper) serve(tx store, from ring.NodeID, s *syncing, answer *reply) {
	b := k.book(s.Names)
	to := b.link(from)
	answer.TermAge = k.age()
	if to.process == s.Process && s.Number <= to.number { // nobody waits for it, or it has run before
		answer.Survey = true
		answer.Unknown = b.renew(s.Renewed)
		return
	}
	follows := to.process == s.Process && s.Number == to.number+1 && to.account.state != absent
	to.noteSync(s)
	b.longest = max(b.longest, s.Longest)
	b.release(tx, s)
	b.claim(tx, s)
	answer.Unknown = b.renew(s.Renewed)
	b.expire(tx, k.Now())
	if s.Term != k.term || !follows && !s.Report.Survey {
		b.ledger.WriteOff(to.account)
		answer.Survey = true
		return
	}
	now := k.Now()
	to.account.trip = s.Trip
	b.ledger.TakeReport(to.account, s.Report, now)
	k.plan(b, to.account, now)
	if k.waitOf(b) == 0 {
		answer.Update = *b.ledger.NextUpdate(to.account, now)
		answer.TermAge = k.age()
		b.recordGrants(tx, s, answer.Grants)
	}
	answer.Poll = to.unreached
	b.storeDelays(tx, now)
	if due, ok := b.ledger.NextTimer(); ok {
		answer.Next = max(due.Sub(now), 1)
	}
}

// age returns the Update.TermAge, which is on the clock of the slots. It is never 0.
func (k *keeper) age() time.Duration { return max(k.Now().Sub(k.began), 1) }

// plan has the ledger decide who gets the permits that are free. caller is the desk whose sync is being served, or nil.
func (k *keeper) plan(b *book, caller *Account, now time.Time) {
	if k.waitOf(b) == 0 {
		b.ledger.began = k.slotsFrom
		b.ledger.grantDuringSync(caller, now)
	}
}

func (k *keeper) start() {
	k.Broker.keeper.Store(k)
	k.workers.Go(func() {
		defer k.Broker.keeper.CompareAndSwap(k, nil)
		ctx, cancel := context.WithCancel(k.ctx)
		defer cancel()
		defer context.AfterFunc(k.Broker.ctx, cancel)()
		loop(ctx, k.woken, k.tend)
	})
}

// tend plans, and sends the nudges that are due. It returns how long to wait before the next call.
func (k *keeper) tend() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	wait := k.askForGreetings()
	now := k.Now()
	for _, b := range k.books {
		b.writeOffSilent(k.cfg.Stretch(silenceTime))
		k.plan(b, nil, now)
		k.nudgeDesks(b, now)
		if due, ok := b.ledger.NextTimer(); ok && due.After(now) {
			wait = min(wait, max(due.Sub(now), time.Millisecond))
		}
		if b.isActive() {
			wait = min(wait, retryPause)
		}
	}
	return wait
}

// nudgeDesks asks for the syncs that the keeper needs: to hand out its news, to tell all members of a pause, and to delete what
// has expired.
func (k *keeper) nudgeDesks(b *book, now time.Time) {
	if b.pausedUntil.After(now) {
		for _, node := range append(k.cfg.Others(), k.cfg.Self) {
			if to := b.link(node); to.account.state == absent && time.Since(to.nudged) >= heartbeat {
				k.nudge(b, node)
			}
		}
	}
	if b.hasExpired(now) && time.Since(b.link(k.cfg.Self).nudged) >= retryPause {
		k.nudge(b, k.cfg.Self)
	}
	for node, to := range b.links {
		if to.account.HasNews() && time.Since(to.nudged) >= retryPause && k.waitOf(b) == 0 {
			k.nudge(b, node)
		}
	}
}

func (k *keeper) nudge(b *book, node ring.NodeID) {
	to := b.link(node)
	to.nudged = time.Now()
	names := slices.Clone(b.names)
	k.workers.Go(func() {
		err := k.send(node, names)
		k.mu.Lock()
		defer k.mu.Unlock()
		to.unreached = err != nil
	})
}

func (k *keeper) send(node ring.NodeID, names []Name) error {
	if node == k.cfg.Self {
		k.Nudged(names)
		return nil
	}
	ctx, cancel := context.WithTimeout(k.Broker.ctx, k.cfg.Stretch(nudgeTime))
	defer cancel()
	return k.cfg.Nudge(ctx, node, names)
}

func (k *keeper) backlogs(service string) (all []Backlog) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, b := range k.books {
		if b.names[0].Service != service {
			continue
		}
		k.limitersMu.Lock()
		name := k.presentName(b.names...)
		k.limitersMu.Unlock()
		all = append(all, b.ledger.Backlogs(name.Task, k.Now())...)
	}
	return all
}
