package slot

import (
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// derive shows x's writes to an optional.Importer, and adds those that it makes. Worker only.
func (x *running) derive() error {
	user := x.v.user.Load()
	if user == nil {
		return nil
	}
	im, ok := (*user).(optional.Importer)
	if !ok {
		return nil
	}
	derived := &commandTx{command: x}
	derived.reader = x.tx.reader
	tx := derived.user("", nil)
	_, err := x.v.call(func() (_ []byte, err error) {
		for i := 0; i < len(x.tx.writes) && err == nil; i++ {
			err = im.Importing(tx, x.tx.writes[i].Key, x.tx.writes[i].Record)
		}
		return nil, err
	})
	x.tx.writes = append(x.tx.writes, derived.writes...)
	x.tx.replaced = append(x.tx.replaced, derived.replaced...)
	return cmp.Or(derived.err(), err)
}

// withDerived is derive for hints, if v is the only replica.
func (v Turn) withDerived(hints []storage.Write) ([]storage.Write, error) {
	if _, ok := v.Service.Proto.(optional.Importer); !ok || v.ID.Fallback != "" || v.Service.Replicas(v.env.Rings.Ring()) != 1 {
		return hints, nil
	}
	if err := v.refresh(false); err != nil {
		return nil, err
	}
	x := v.newCommand(&wire.Request{})
	x.tx.writes = hints
	err := x.derive()
	return x.tx.writes, err
}
