package slot

import (
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// visible is the host that the user's code sees: without hidden records and the state of other buckets, and with the stamps
// of service.Shown.
type visible struct {
	bridge.Host[vnodes.Record] // the commandTx, queryTx or coverTx, which shows all records

	v            *Vnode
	call         *bridge.Call[vnodes.Record]
	purpose      purpose
	stateChecked bool // the state under the call's key is of no other bucket
}

var errReserved = wire.Errorf(wire.BadRequest, "keys that begin with %q are reserved for the toolkit", hidden.Prefix)

func (t *visible) Record(key []byte) (vnodes.Record, bool, error) {
	if hidden.Is(key) {
		return vnodes.Record{}, false, errReserved
	}
	r, ok, err := t.Host.Record(key)
	if !ok {
		t.warnIfStray(key, strayRead)
	}
	if err == nil {
		err = t.checkRead(key, &r, ok)
	}
	if err != nil {
		return vnodes.Record{}, false, err
	}
	return service.Shown(r), ok, nil
}

func (t *visible) Held(key []byte) (vnodes.Record, bool, error) {
	if hidden.Is(key) {
		return vnodes.Record{}, false, errReserved
	}
	r, ok, err := t.Host.Held(key)
	if ok && t.foreign(&r) { // a write in its place fails
		return vnodes.Record{}, false, nil
	}
	return service.Shown(r), ok, err
}

func (t *visible) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if t.v.Service.Buckets == nil {
		return t.ascendShown(from, fn)
	}
	var refused error
	err := t.ascendShown(from, func(key []byte, r vnodes.Record) bool {
		if t.isState(key) && t.foreign(&r) {
			refused = t.refuseForeign(key, r.Stamp)
		}
		return refused == nil && fn(key, service.Shown(r))
	})
	return cmp.Or(err, refused)
}

// ascendShown scans the records that are not hidden.
func (t *visible) ascendShown(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if !t.v.Service.Plain {
		return t.Host.Ascend(from, fn)
	}
	met := false
	err := t.Host.Ascend(from, func(key []byte, r vnodes.Record) bool {
		met = hidden.Is(key)
		return !met && fn(key, r)
	})
	if err != nil || !met {
		return err
	}
	return t.Host.Ascend([]byte(hidden.End), fn)
}

// visibleWriter is to a command's writes what visible is to its reads.
type visibleWriter struct{ *commandTx }

func (t visibleWriter) Write(key []byte, r vnodes.Record) error {
	if hidden.Is(key) {
		return errReserved
	}
	t.visible.warnIfStray(key, strayWrite)
	if t.v.Service.Buckets != nil {
		return t.writeMarked(key, r)
	}
	return t.commandTx.Write(key, r)
}
