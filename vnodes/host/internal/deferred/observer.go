package deferred

import (
	"slices"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// observer watches a vnode's writes, and tells its runner of the timers, messages and tasks among them.
type observer struct {
	part   *Part
	v      *slot.Vnode
	runner atomic.Pointer[runner] // the vnode's entry in Part.runners, readable without the lock
	counts countsCache

	settled atomic.Bool // notice has seen no change of a call since the runner last waited for the worker: see settle

	// Only the vnode's worker uses these.
	events uint64     // counts commands and appends
	told   stampRange // stamps of the calls reported when their commands ran here, so that appended skips them
}

// stampRange is a range of the stamps (logical timestamps) that one node has put on writes. The zero value is empty.
type stampRange struct{ node, first, last uint64 }

func (r *stampRange) add(s vnodes.Stamp) {
	*r = stampRange{node: s.Node, first: earlier(r.first, s.Time), last: max(r.last, s.Time)}
}

func (r *stampRange) has(s vnodes.Stamp) bool {
	return s.Node == r.node && r.first <= s.Time && s.Time <= r.last
}

func (d *Part) observe(v *slot.Vnode) slot.Observer {
	if !v.Service.Plain || v.ID.Fallback != "" {
		return slot.Observer{}
	}
	o := &observer{part: d, v: v}
	return slot.Observer{State: o, Executed: o.executed, BeforeAppend: o.counts.beforeAppend, AfterAppend: o.appended, BeforeInstall: o.installing}
}

// installing invalidates the cached counts of calls when a copy from another node replaces the vnode's file.
func (o *observer) installing(storage.Store) error {
	o.v.Post(func(slot.Turn) { o.counts.changes.Add(1) })
	return nil
}

// executed is called at the end of each command on this replica. It tells the runner of the calls that the command has
// written, and appends a dispatch of outgoing messages to the command.
func (o *observer) executed(c slot.Command) error {
	o.events++
	if o.v.Passive() {
		return nil
	}
	written := len(c.Writes())
	sent := o.notice(c.Writes(), true)
	r := o.runner.Load()
	if r == nil {
		return nil
	}
	err := r.sender.dispatch(c, sent)
	answered := o.notice(c.Writes()[written:], true) // a dispatch writes answers to questions for a removed service
	if answered {
		system.Wake(r.woken)
	}
	return err
}

// appended tells the runner of the calls that have reached the store. This happens on followers too, so that a call
// runs even if the leader fails. It must come after the append, because the runner will look for the call in the store.
func (o *observer) appended(writes []storage.Write) {
	o.events++
	if o.v.Passive() {
		return
	}
	o.notice(writes, false)
	if slices.ContainsFunc(writes, marksRestore) {
		o.part.Search(o.v)
	}
}

func marksRestore(w storage.Write) bool { return string(w.Key) == hidden.RestoredKey }

// notice tells the runner of the calls among writes, and reports whether one is a message. own says that a command has
// written them here, so that this replica leads.
func (o *observer) notice(writes []storage.Write, own bool) (sent bool) {
	for i := range writes {
		w := &writes[i]
		if !hidden.IsCall(w.Key) {
			continue
		}
		if o.settled.Load() {
			o.settled.Store(false)
		}
		if hidden.Parked.Has(w.Key) {
			continue
		}
		if own {
			o.told.add(w.Record.Stamp)
		} else if o.told.has(w.Record.Stamp) {
			continue
		}
		if !w.Record.Deleted() {
			o.noticeCall(w, own)
			sent = sent || hidden.InOutbox(w.Key)
		} else if r := o.runner.Load(); r != nil && hidden.InOutbox(w.Key) {
			r.sender.noticeWrite(w, own)
		}
	}
	return sent
}

func (o *observer) noticeCall(w *storage.Write, own bool) {
	o.part.mu.Lock()
	defer o.part.mu.Unlock()
	r := o.part.runnerOf(o.v)
	if r == nil {
		return
	}
	r.news.any = true
	r.news.leads = r.news.leads || own
	isMessage := hidden.InOutbox(w.Key)
	if isMessage {
		r.sender.noticeWrite(w, own)
	} else {
		r.news.addCall(w, o.events)
	}
	switch {
	case own && isMessage: // a local command sends its own messages, and needs no runner for that
	case !own && r.polling.Load():
	default:
		system.Wake(r.woken)
	}
}
