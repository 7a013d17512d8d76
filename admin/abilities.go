package admin

import "github.com/ringcore/ringcore/internal/platform/sealed"

// FullNode is everything that the API can use of a node. Only Ringcore's own node implements it, and releases add methods
// to it. Programs use and implement [Node].
type FullNode interface {
	sealed.Interface
	Node
	ServiceOperator
	ownOptions

	sizedBackups
	closedFolder
	changeFolder
	userBackups
	userReplacer
	missingRestorer
	roundsNode
	Standbys
	roleConfirmer
	superseder
	founder
	GossipKeys
	serviceInsights
	storedWorkCounter
	findingsReporter
	ServiceBrake
	keyViewer
	migrator
	purger
	lossAccepter
	employer
}

// abilities are the parts of FullNode that Node and ServiceOperator lack. Programs implement those two, so they can gain no
// methods. An ability is nil if a program's implementation does not have it: its routes then answer not_supported, or fall
// back on Node.
type abilities struct {
	sizedBackups      sizedBackups
	closedFolder      closedFolder
	changeFolder      changeFolder
	userBackups       userBackups
	userReplacer      userReplacer
	missingRestorer   missingRestorer
	roundsNode        roundsNode
	standbys          Standbys
	roleConfirmer     roleConfirmer
	superseder        superseder
	founder           founder
	gossipKeys        GossipKeys
	serviceInsights   serviceInsights
	storedWorkCounter storedWorkCounter
	findingsReporter  findingsReporter
	serviceBrake      ServiceBrake
	keyViewer         keyViewer
	migrator          migrator
	purger            purger
	lossAccepter      lossAccepter
	employer          employer
}

// abilitiesOf returns those of a node and of its services, which may be nil.
func abilitiesOf(n Node, services ServiceOperator) abilities {
	var full FullNode
	return abilities{ // without keys, so that a missing one does not compile
		ability[sizedBackups](n, full),
		ability[closedFolder](n, full),
		ability[changeFolder](n, full),
		ability[userBackups](n, full),
		ability[userReplacer](n, full),
		ability[missingRestorer](n, full),
		ability[roundsNode](n, full),
		ability[Standbys](n, full),
		ability[roleConfirmer](n, full),
		ability[superseder](n, full),
		ability[founder](n, full),
		ability[GossipKeys](n, full),
		ability[serviceInsights](n, full),
		ability[storedWorkCounter](n, full),
		ability[findingsReporter](n, full),
		ability[ServiceBrake](services, full),
		ability[keyViewer](services, full),
		ability[migrator](services, full),
		ability[purger](services, full),
		ability[lossAccepter](n, full),
		ability[employer](n, full),
	}
}

// ability returns backend as a T, or nil if it is none. Pass a FullNode as the second argument: the compiler then checks that
// Ringcore's own node is a T, so that a changed method breaks the build instead of turning a route off.
func ability[T any](backend any, _ T) T {
	able, _ := backend.(T)
	return able
}
