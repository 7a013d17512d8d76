package classify

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/waiting"
)

var info = &wire.ServiceInfo{NamesMethods: true, Ends: func(cmd []byte) bool { return string(cmd) == "commit" }}

func TestWhatMayBeRefused(t *testing.T) {
	for name, c := range map[string]struct {
		op                  wire.Op
		call                wire.Call
		class               waiting.Class
		mustRun, beginsWork bool
	}{
		"a command":        {wire.OpCommand, wire.Call{}, waiting.Call, false, true},
		"its retry":        {wire.OpCommand, wire.Call{Age: 1}, waiting.Call, true, false},
		"a query's retry":  {wire.OpQuery, wire.Call{Age: 1, Body: []byte("commit")}, waiting.Call, false, true},
		"a commit":         {wire.OpCommand, wire.Call{Body: []byte("commit")}, waiting.Ending, true, false},
		"a batch":          {wire.OpCommand, wire.Call{Body: []byte("commit"), Flags: wire.CallBatch}, waiting.Call, false, true},
		"a delivery":       {wire.OpCommand, wire.Call{Flags: wire.CallDeliver}, waiting.Deferred, false, false},
		"a restore":        {wire.OpCommand, wire.Call{Flags: wire.CallRestore}, waiting.Bulk, false, true},
		"an import's part": {wire.OpCommand, wire.Call{Flags: BulkBatch}, waiting.Bulk, false, true},
	} {
		got := Request{Op: c.op, Info: info, Call: &c.call}.Ticket()
		if got.Class != c.class || got.MustRun() != c.mustRun || got.BeginsWork() != c.beginsWork {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestWhoIsAsking(t *testing.T) {
	ticket := func(service uint32, connection any, user, method, key string) waiting.Ticket {
		var body []byte
		if user != "" {
			body = wire.AppendString([]byte("\x09\x00end-user"), user)
		}
		call := wire.Call{Key: []byte(key), Body: wire.AppendString(body, method)}
		return Request{Op: wire.OpQuery, Service: service, Info: info, Call: &call, Connection: connection}.Ticket()
	}
	ann, local := ticket(1, 1, "ann", "m", "k"), ticket(1, nil, "", "m", "k")
	if ann != ticket(1, 2, "ann", "m", "k") || !ann.EndUser || ann.Caller == ticket(1, 1, "bob", "m", "k").Caller {
		t.Error("an end user is one caller, on any connection")
	}
	if local.EndUser || local.Caller == ticket(1, 1, "", "m", "k").Caller || local.Method != ann.Method || local.Key != ann.Key {
		t.Error("a connection is another caller than the process, of the same method and key")
	}
	if other := ticket(2, nil, "", "m", "k"); other.Method == local.Method || other.Key == local.Key {
		t.Error("two services share a method or a key")
	}
	if other := ticket(1, nil, "", "n", "l"); other.Method == local.Method || other.Key == local.Key {
		t.Error("two methods or keys are one")
	}
}
