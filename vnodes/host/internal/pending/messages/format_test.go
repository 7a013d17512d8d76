package messages

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

func TestDeliveryKeepsItsReleasedBytes(t *testing.T) {
	const (
		parent   = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		trace    = "\xff" + parent + "01"
		chain    = "\xffchain fedcba983f                                         "
		state    = "\xfe#state YT0xOzI=;"
		headSize = 16
	)
	link := calltrace.First(wire.ParseTrace(parent))
	link.Parent.State = "a=1;2"
	for notes, b := range map[string]*Batch{
		"":                    {},
		trace:                 {traceVersion: 1},
		chain:                 {chained: true},
		trace + chain:         {traceVersion: 1, chained: true},
		trace + chain + state: {traceVersion: 2, chained: true},
	} {
		// A sender is any 2 or 8 bytes, so it may begin like a note.
		for _, from := range []string{"", "ab", "\xfe#", "\xfe#state ", "\xffchain 0"} {
			b.fenced = true
			b.Calls = []calls.Call{{Trace: link, Chain: calls.Chain{Root: 0xfedcba98, Rank: 63}, From: []byte(from), Body: []byte("cmd")}}
			body := b.Delivery(Source{}).Body
			if want := string(wire.AppendString(nil, notes+from)) + "\x03cmd"; !strings.HasSuffix(string(body), want) {
				t.Errorf("sent %q, which should end with %q", body, want)
			}
			read, _, ok := parseMessage(body[headSize:], opDeliverFenced)
			b.Calls[0] = read
			if !ok || string(read.From) != from || string(b.Delivery(Source{}).Body) != string(body) {
				t.Errorf("%q is read as %+v", body, read)
			}
		}
	}
}

func TestOnlyARenumberedBatchCarriesIDs(t *testing.T) {
	const headSize = 16
	for _, x := range []struct {
		mayHaveIDs bool
		number     uint64
		op         byte
		cause      uint64
	}{
		{true, 7, 'E', 7},
		{true, 9, 'F', 7},
		{false, 9, 'E', 9},
	} {
		b := Batch{fenced: true, mayHaveIDs: x.mayHaveIDs, Calls: []calls.Call{{ID: 7, Number: x.number, Body: []byte("cmd")}}}
		body := b.Delivery(Source{}).Body
		read, rest, ok := parseMessage(body[headSize:], body[0])
		if !ok || len(rest) > 0 || body[0] != x.op || read.Number != x.number || read.Cause() != x.cause || string(read.Body) != "cmd" {
			t.Errorf("%+v: %q is read as %+v", x, body, read)
		}
		for end := headSize; end < len(body); end++ {
			if _, _, ok := parseMessage(body[headSize:end], body[0]); ok {
				t.Errorf("%q is read although it is cut off", body[:end])
			}
		}
	}
}
