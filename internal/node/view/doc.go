// Package view is what the HTTP API, the console and the command line show of a cluster.
//
// A [View] reads the parts of a running node through a [Cluster], and asks the other members for their share of an
// answer (ask.go). It keeps the event log (events.go), this node's history and traffic, and the estimate in progress.go.
// The members' reports form a census (census.go), from which the status and its findings (findings.go) follow.
//
// It commits nothing to the metadata, and changes no record. Packages control, backup, restore and standby do that, and
// ask a Cluster first what is so.
package view
