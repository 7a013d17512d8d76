package vnodetest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// alarm has a chain of deferred calls: a timer, a message, a task and its result. That one counts in memory.
type alarm struct{ forgetful }

func (v *alarm) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	due := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	switch step := string(cmd); {
	case step == "set":
		tx.At("ring", due, []byte("ring"))
	case !tx.Deferred() || tx.Now().Before(due):
		return nil, wire.Errorf(wire.Refused, "not now")
	case step == "ring":
		tx.Send("alarm", "", []byte("other"), []byte("wake"))
	case step == "wake":
		tx.Start([]byte("work"))
	default:
		return v.forgetful.Command(tx, cmd)
	}
	return nil, nil
}

func (*alarm) RunTask(context.Context, vnodes.Run, []byte) ([]byte, error) {
	return []byte("done"), nil
}
func (*alarm) TaskFailed(vnodes.Run, []byte, error) []byte { return nil }

func TestLawsSeeDeferredCalls(t *testing.T) {
	testenv.Long(t)
	service := vnodes.Service{Name: "alarm", New: func(ring.Partition) vnodes.Vnode { return new(alarm) }}
	in := Inputs{Commands: []wire.Call{{Key: []byte("a"), Body: []byte("set")}, {Key: []byte("b"), Body: []byte("set")}}}
	plain := (&suite{service: service, in: in}).within(t)
	plain.tempDir = func() string { return testenv.MemoryDir(t) }
	if s, err := plain.withDeferred(); err != nil || len(s.due) != 4 {
		t.Fatalf("without tasks, two timers and two messages are to run: %+v, %v", s, err)
	}

	plain.in.RunTasks = true
	s, err := plain.withDeferred()
	if err == nil {
		err = checkRestart(s)
	}
	if err == nil || !strings.Contains(err.Error(), `deferred command 7 (bucket "", key "other", body "done")`) {
		t.Errorf("the second result is counted in memory, and the law says: %v", err)
	}
}
