package vnodes

import "log/slog"

// Logger returns the node's logger with the call's service, key and method. A deferred call adds its kind and its try,
// and a traced call its trace. A line is written at once, also by a command that is undone later.
func (t *Tx) Logger() *slog.Logger {
	if h := t.call().Host; h != nil {
		return h.Logger()
	}
	return slog.Default()
}
