// Package scale has the simulator's stories about many nodes and many partitions.
package scale
