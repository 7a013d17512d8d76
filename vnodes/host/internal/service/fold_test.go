package service

import (
	"testing"

	"github.com/ringcore/ringcore/vnodes"
)

// A backup takes recent writes only if all replicas that it reads have the same.
func TestRecentWritesMustBeEqual(t *testing.T) {
	for _, c := range []struct{ a, b, want string }{{"Cx", "Cx", "Cx"}, {"Cx", "C", ""}, {"Cx", "", ""}, {"", "Cx", ""}} {
		got, err := new(Service).mergeFold([]byte{FoldRecent}, &vnodes.Item{Value: []byte(c.a)}, &vnodes.Item{Value: []byte(c.b)})
		if err != nil || string(got.Value) != c.want {
			t.Errorf("%q and %q merge to %q, want %q: %v", c.a, c.b, got.Value, c.want, err)
		}
	}
}
