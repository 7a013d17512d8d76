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
// A vnode notes when the records expire that it writes. Those that it opens with are unknown, so it surveys
// them once. That is a sweep which is slow, since it mostly finds nothing, and which makes way for the others.
//
// One goroutine, which runs [Sweep], does this for all vnodes of a node.
package expiry
