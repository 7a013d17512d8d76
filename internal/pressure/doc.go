// Package pressure works out how fast a node may take writes while its flushes fall behind.
//
// Each disk has a [Valve]. The storage tells it the size of the memtables and how long flushes take. From these it derives
// a [Rate], which the node also reports to its peers. Writers spend that rate through a [Bucket], before they log anything.
//
// docs/maintainers/protocols/back-pressure.md describes the whole mechanism.
package pressure
