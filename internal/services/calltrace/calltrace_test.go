package calltrace

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestTraceOfEndlessCallsEnds(t *testing.T) {
	span := wire.ParseTrace("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	calls := 0
	for l := (*Link)(nil).Next(span); l != nil && calls <= maxDepth; l = l.Next(span) {
		calls++
		stored, rest := Parse([]byte(l.Encode() + "an error"))
		if stored == nil || *stored != *l || string(rest) != "an error" {
			t.Fatalf("%v is read as %v and %q", l, stored, rest)
		}
	}
	if calls != maxDepth {
		t.Errorf("%d calls are traced, want %d", calls, maxDepth)
	}
}
