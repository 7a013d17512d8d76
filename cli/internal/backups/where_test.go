package backups

import (
	"io/fs"
	"testing"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

func TestAdviceForARefusalNamesEachCause(t *testing.T) {
	_, hint := storeAdvice(&store.Error{Err: fs.ErrPermission})
	if err := testcluster.Mentions(hint, "permissions", "credentials", "proxy", "clock"); err != nil {
		t.Error(err)
	}
}
