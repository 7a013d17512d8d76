// Package resize has the simulator's stories about a ring that gets more partitions.
package resize
