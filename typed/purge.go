package typed

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/schema"
)

// purgeMethod is the command behind "service purge". It runs none of the author's code.
func (m Methods) purgeMethod() *Method {
	purge := func(tx *ringcore.Tx, _ []byte) ([]byte, error) {
		tx.Purge()
		return nil, m.updateIndexes(tx)
	}
	return &Method{kind: command, name: schema.PurgeMethod, internal: true, takes: parameterOf[struct{}](nil), run: purge}
}
