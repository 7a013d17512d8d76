package vnodes

import "log/slog"

// Logger returns the node's logger, with attributes for the call's service, key and method. In a call from a timer, a
// message or a task, it also logs the kind of call and the number of the try. In a traced call, it also logs the trace.
// Lines are written immediately, so they appear even if the command is later rolled back.
func (t *Tx) Logger() *slog.Logger {
	if h := t.call().Host; h != nil {
		return h.Logger()
	}
	return slog.Default()
}
