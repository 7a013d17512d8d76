package node

import "net/http"

// WithAPI calls fn with the handler of package admin, also if the node has no HTTP port. Close waits for fn. Once Close
// has begun, fn is not called.
func (n *Node) WithAPI(fn func(http.Handler)) {
	if !n.tasks.Enter() {
		return
	}
	defer n.tasks.Leave()
	fn(n.listeners.api())
}
