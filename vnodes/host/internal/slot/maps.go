package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// checkMap fails unless the call may open a map of o.
func (t *txn) checkMap(o hidden.Owner, name string) error {
	if err := t.checkHidden("maps and idempotency keys"); err != nil {
		return err
	}
	if len(o.Key) == 0 {
		return wire.Errorf(wire.BadRequest, "the map %q belongs to a key, and this call has none: in Lead and coverage calls, name one with Of", name)
	}
	return nil
}

// mapToRead is Map for a query or a coverage call, whose own type is records.
func (t *txn) mapToRead(records maps.Records, o hidden.Owner, name string) (bridge.Map, error) {
	if err := t.checkMap(o, name); err != nil {
		return nil, err
	}
	m := t.newUserMap(records, o, name)
	m.Tx = t.showAll(&m.whole)
	return m, nil
}

// Map implements bridge.Host.
func (t *commandTx) Map(bucket string, key []byte, name string) (bridge.Map, error) {
	o := hidden.Owner{Bucket: bucket, Key: key}
	if err := t.checkMap(o, name); err != nil {
		return nil, err
	}
	if len(t.owner().Key) == 0 {
		return t.openMap(o, name), nil
	}
	// A command uses only the maps of its own key, and nothing else writes them meanwhile.
	open := &t.command.openMaps
	if open.in != t {
		*open = openMaps{in: t}
	}
	for _, m := range open.last {
		if m != nil && m.Name == name {
			return m, nil
		}
	}
	m := t.openMap(o, name)
	m.Exclusive = true
	copy(open.last[1:], open.last[:])
	open.last[0] = m
	return m, nil
}

// openMaps are the last maps that a command's handler has opened.
type openMaps struct {
	in   *commandTx // the command's own, or that of a deferred command within it
	last [3]*userMap
}

func (t *commandTx) forgetMaps() { t.command.openMaps = openMaps{} }

// userMap is a map that takes times as its service names them. It holds all that it needs, so that it costs one allocation.
type userMap struct {
	maps.Map
	env     *env.Env
	whole   bridge.Tx[vnodes.Record] // what Map.Tx refers to
	watched watchedMap               // see watchedHost.Map
}

func (m *userMap) Put(key, value []byte, expires time.Time) error {
	return m.Map.Put(key, value, m.env.Translate(expires))
}

// newUserMap returns a map that lacks its Tx.
func (t *txn) newUserMap(records maps.Records, o hidden.Owner, name string) *userMap {
	m := new(userMap)
	m.Records = records
	m.Clock = t.handle.Call().Host
	m.Owner = o
	m.Name = name
	m.env = t.v.env
	return m
}

func (t *commandTx) openMap(o hidden.Owner, name string) *userMap {
	m := t.newUserMap(t, o, name)
	m.Tx = t.wholeIn(&m.whole)
	return m
}

// newMap returns a map for the host's own use.
func (t *commandTx) newMap(o hidden.Owner, name string) *maps.Map {
	t.forgetMaps() // they would miss its writes
	return &t.openMap(o, name).Map
}

// runChore runs the chore of a map as t's command.
func (t *commandTx) runChore(body []byte) error {
	err := t.newMap(t.owner(), "").RunChore(body)
	t.handle.Call().Err = err
	return err
}
