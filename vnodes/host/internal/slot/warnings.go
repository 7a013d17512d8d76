package slot

import (
	"bytes"
	"fmt"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Warn implements bridge.Host.
func (t *txn) Warn(w bridge.Warning) {
	t.v.env.Warnings.Raise(t.v.Service.Name, t.handle.Call().Key, vnodes.Warning(w))
}

// What a call may have done with the key of another partition.
const (
	strayWrite = "written"
	strayRead  = "looked for"
)

const strayAdvice = " outside its key's partition, so calls to that key see a different record. " +
	"To reach another key, Send it a message; for records under keys of your own, implement Placer"

// warnIfStray warns if the call uses a record whose key belongs to another partition. It cannot be refused: a service
// may keep records under keys of its own. A Placer or a Splitter has said that it does.
func (t *visible) warnIfStray(key []byte, use string) {
	c := t.call
	if t.v.Service.Places || len(c.Key) == 0 || bytes.Equal(key, c.Key) {
		return
	}
	r := t.v.env.Rings.Ring()
	if r.Locate(c.Bucket, key) == c.Partition || c.Bucket != "" && r.Locate("", key) == c.Partition {
		return
	}
	t.Warn(bridge.Warning{Kind: "stray_record", Subject: use, Record: key, Text: use + strayAdvice})
}

// warnIfLacking warns if a deferred call has failed for want of its method. It waits for an upgrade then, and counts
// neither as overdue nor as undelivered.
func (t *commandTx) warnIfLacking(c *calls.Call, failed error) {
	if !calls.Lacks(failed) {
		return
	}
	why := env.AsError(failed).Message
	text := fmt.Sprintf("a %v had to wait for its method: %s. ringcore service pending %s lists the calls that still wait", c.Kind, why, t.v.Service.Name)
	t.Warn(bridge.Warning{Kind: "method_missing", Subject: why, Text: text})
}

func (t *txn) WarnOfCopy(task []byte, started txstate.TaskOptions) {
	declared, _ := t.v.Service.TaskPolicy(task)
	if declared.Name == "" { // the service does not declare it, which its try reports
		return
	}
	if text := declared.WarningOfCopy(started); text != "" {
		t.Warn(bridge.Warning{Kind: taskcall.CopyWarning, Subject: declared.Name, Text: text})
	}
}
