// Package expiry removes the records of a vnodes.Expirer whose time is over.
//
// Each node sweeps the expired records of its own slots: it merges them with what
// Expire leaves of them, and the resulting tombstones are collected like any others. All
// nodes sweep at the same times and up to the same time, so replicas rarely differ.
//
// Because clocks differ, a record is swept only after it has been expired for SweepEvery,
// and never by a node that reaches no other member: its clock may be far ahead. Nor is it swept just after the
// clocks were set, since they may be set back.
//
// A store keeps a schedule of where its records expire, and a sweep reads only there. A store that has lost its
// schedule is surveyed once. That is a sweep which is slow, since it mostly finds nothing, and which makes way for the others.
//
// One goroutine, which runs [Sweep], does this for all vnodes of a node.
package expiry
