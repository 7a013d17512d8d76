package vnodetest

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// straying writes under the key that its command names.
type straying struct{}

func (straying) Command(tx *vnodes.Tx, key []byte) ([]byte, error) {
	tx.Put(key, []byte("30"))
	return nil, nil
}

// placedStraying has said that its records have keys of their own.
type placedStraying struct{ straying }

func (placedStraying) Place([]byte) (string, []byte) { return "", []byte("ann") }

func TestRecordOutsideItsPartitionIsLogged(t *testing.T) {
	for v, warns := range map[vnodes.Vnode]bool{straying{}: true, placedStraying{}: false} {
		s := suite{
			service: vnodes.Service{Name: "bank", New: func(ring.Partition) vnodes.Vnode { return v }},
			in:      Inputs{Commands: []wire.Call{{Key: []byte("ann"), Body: []byte("bob")}}},
		}
		got := strings.Join(s.within(t).warnings(), "\n")
		if strings.HasPrefix(got, `service bank, key "ann", record "bob": written outside`) != warns {
			t.Errorf("%T: the warnings are %q", v, got)
		}
	}
}
