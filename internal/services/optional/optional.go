// Package optional names the optional methods that the node, the host, kv and typed services look for in each other,
// and that are not for authors. Each implementation asserts its interface, so a changed method fails to compile instead
// of going unused.
package optional

import "github.com/ringcore/ringcore/vnodes"

// Importer is a vnode that derives records, such as a change feed, from all writes. It is shown those
// that bypass its commands before they are stored, and what it writes is stored with them.
type Importer interface {
	Importing(tx *vnodes.Tx, key []byte, r vnodes.Record) error
}

// Reviver is a Merger in which a deletion outweighs a restored value, although that has the newer stamp.
type Reviver interface {
	// Revived returns deleted, the result of that merge, with the content of restored.
	Revived(deleted, restored vnodes.Record) vnodes.Record
}

// LossyMerger is a Merger that knows when it has dropped a part of a value. Merge has no Tx through which to warn.
type LossyMerger interface {
	// MergeLosses warns of what merged lacks of one of the two values that it was made of.
	MergeLosses(merged, version []byte) []vnodes.Warning
}

// MethodChecker is a vnode whose declared methods are checked before the node starts.
type MethodChecker interface{ CheckMethods() error }

// Typed is a vnode that is made of typed methods.
type Typed interface {
	vnodes.Describer
	MethodChecker
}

// IndexDeclarer is a vnode that has indexes.
type IndexDeclarer interface {
	DeclaredIndexes(each func(name string, version uint))
}

// CapabilityDeclarer is a vnode whose methods need capabilities of the cluster.
type CapabilityDeclarer interface{ DeclaredCapabilities() []string }

// TypeDoubter is a vnode that warns of the types whose values may not read back as they were written.
type TypeDoubter interface{ DoubtfulTypes() []vnodes.Warning }

// Spawner is a kv.Cluster that runs work in the background, and waits for it when it closes.
type Spawner interface{ Go(func()) }
