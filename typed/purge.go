package typed

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/internal/services/schema"
)

// purgeMethod is the command behind "service purge". It runs none of the author's code.
func (m Methods) purgeMethod() *Method {
	purge := func(tx *ringcore.Tx, _ []byte) ([]byte, error) {
		tx.Purge()
		return nil, m.updateIndexes(tx)
	}
	return &Method{kind: command, name: schema.PurgeMethod, internal: true, builtin: true, takes: parameterOf[struct{}](nil), run: purge}
}

// TellOfPurge lets the workflows of the service, if it has any, answer the parents of a run whose key is being purged.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) TellOfPurge(tx *ringcore.Tx, erased []byte) error {
	f := m.named(command, []byte(runcalls.Purged))
	if f == nil {
		return nil
	}
	_, err := f.run(tx, erased)
	return err
}
