package vnodes

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Warning reports a problem that does not fail the call, but that the service's author or operator should look at.
type Warning struct {
	Kind    string // a constant such as "field_lost", and a label of the metrics; a service may use up to 16 kinds
	Subject string // tells warnings of one kind apart, such as the name of a field; optional
	Record  []byte // the key of the record concerned, if that is not the call's key
	Text    string // what has happened, and what to do

	// Lasts is how long the warning is shown unless it is raised again; the default and the maximum are a day. Set it
	// for an ongoing condition that you report repeatedly. The warning then shows its latest key and text.
	Lasts time.Duration
}

// Warn shows w in the cluster's status, with the service and the call's key, until it has not recurred for a day or the
// node restarts. Warnings of one kind and subject count as one, which is logged once. A node shows eight subjects
// of each kind, and only counts further ones.
//
// Warn may be used in any call, and is not undone with a command.
func (t *Tx) Warn(w Warning) {
	if h := t.call().Host; h != nil {
		h.Warn(bridge.Warning(w))
	}
}

// WarnInTask is [Tx.Warn] for a task, which has no Tx. ctx is that of the task; with another it does nothing.
func WarnInTask(ctx context.Context, w Warning) { bridge.Warn(ctx, bridge.Warning(w)) }
