// Package builtin names the services that are part of Ringcore, and that no program lists.
package builtin

// Permits stores the permits of tasks with a Limit. Every node has it, but it has slots only while the ring's policy lists it.
// No member declares it, so it is none of the registered services: it is never missing, and no backup has it.
const Permits = "ringcore-permits"

// All commands and records of Permits belong to PermitsKey. In a ring of any size, that lies in the partition PermitsHome.
const (
	PermitsKey  = "home-268"
	PermitsHome = 0
)
