package calls

import (
	"crypto/sha256"
	"encoding/hex"
	"testing"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// A task that an earlier release has stored, and may have run, keeps its ID.
func TestRunIDOfAnUnnamedTask(t *testing.T) {
	sum := sha256.Sum256([]byte("\x04lots\x01b\x04lamp\x00\x00\x00\x00\x00\x00\x01\x02"))
	c := Call{ID: 0x102, Owner: hidden.Owner{Bucket: "b", Key: []byte("lamp")}, Kind: Task}
	if got, want := c.RunID("lots"), hex.EncodeToString(sum[:16]); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
