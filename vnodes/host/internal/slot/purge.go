package slot

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// Purge implements bridge.Writer.
func (t *commandTx) Purge() error {
	o := t.owner()
	if len(o.Key) == 0 {
		return wire.Errorf(wire.BadRequest, "Purge erases a key, and this call has none: use it in a command of that key")
	}
	if err := t.checkHidden("purges"); err != nil {
		return err
	}
	hasRuns := o.Bucket == "" && t.v.Service.RunParser() != nil
	var erased runcalls.Erased
	if hasRuns {
		erased = t.readRun(o)
	}
	if err := (visibleWriter{t}).Write(bytes.Clone(o.Key), vnodes.Record{Flags: vnodes.FlagTombstone}); err != nil {
		return err
	}
	names, err := maps.Names(t, o)
	if err != nil {
		return err
	}
	for _, name := range names {
		if name == index.Ledgers { // package typed needs it to remove the key from its indexes, and then empties it
			continue
		}
		if hasRuns && name == runcalls.EndsMap {
			continue
		}
		if err := t.newMap(o, name).DeleteRange(nil, nil); err != nil {
			return err
		}
	}
	t.v.expireResident(o)
	note := func(c *calls.Call) {
		method, args, _ := header.Method(c.Body)
		erased.AddCall(method, args)
	}
	err = t.withCalls(func(store calls.Store) error {
		return t.withReserve(func() error { return store.Purge(o, note) }) // a purge makes room
	})
	if err != nil || !hasRuns {
		return err
	}
	return t.withReserve(func() error { return t.v.Service.TellOfPurge((*vnodes.Tx)(&t.handle), erased) })
}

// readRun returns what can be read of the run of o. It ignores errors, since an unreadable key must be purged too.
func (t *commandTx) readRun(o hidden.Owner) runcalls.Erased {
	stored, _, _ := t.newMap(o, roster.HeaderMap).Get([]byte(roster.HeaderKey))
	run := runcalls.Erased{Header: bytes.Clone(stored)}
	if stored == nil {
		return run
	}
	_ = t.newMap(o, runcalls.StepsMap).Scan(nil, nil, false, func(_, step []byte) bool {
		run.Steps = append(run.Steps, bytes.Clone(step))
		return true
	})
	return run
}

// purge runs an operator's purge of a key, in a typed service.
func (n *nested) purge(o hidden.Owner) error {
	n.x.v.MarkStale(Loss{Cause: Purged}) // its fields may hold the key
	failed, fatal := n.run(&calls.Call{Kind: calls.Message, Owner: o, Body: schema.PurgeCommand()}, n.x.r.Trace)
	return cmp.Or(fatal, failed)
}
