package deliveries

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestSplitDeliveryHasOneTrueReply(t *testing.T) {
	for _, c := range []struct {
		turn, remainder wire.Code
		want            string
	}{
		{wire.OK, wire.OK, "remainder"},
		{wire.OK, wire.Maybe, "remainder"},
		{wire.OK, wire.NotLeader, "turn"},
		{wire.OK, wire.Overload, "turn"},
		{wire.Maybe, wire.NotLeader, "turn"},
		{wire.NotLeader, wire.Maybe, "remainder"},
	} {
		var got []string
		r := &wire.Request{Replier: wire.ReplyFunc(func(_ wire.Code, _ uint64, body []byte) { got = append(got, string(body)) })}
		SplitOff(r, time.Now()).Reply(c.remainder, 0, []byte("remainder"))
		if len(got) > 0 {
			t.Errorf("%v: the sender has a reply before the turn is decided", c)
		}
		r.Reply(c.turn, 0, []byte("turn"))
		if !slices.Equal(got, []string{c.want}) {
			t.Errorf("%v: the sender has got %q", c, got)
		}
	}
}
