package serve

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
)

// withdraw begins the --shutdown-delay, so that it passes during the drain and adds nothing to a long one.
func withdraw(running base.RunningNode) {
	if n, ok := running.(*ringcore.Node); ok {
		(*node.Handle)(n).Node().Withdraw()
	}
}

// awaitWithdrawal waits for the rest of the --shutdown-delay, in which the program's own server must serve too.
func awaitWithdrawal(running base.RunningNode) {
	if n, ok := running.(*ringcore.Node); ok {
		(*node.Handle)(n).Node().AwaitWithdrawal()
	}
}
