// Package bridge gives packages host and storage access to the private parts of
// vnodes.Tx and vnodes.Record, so that package vnodes exports nothing for their sake.
//
// Package vnodes imports bridge, which therefore cannot name vnodes.Record: the type
// parameter R stands for it.
package bridge
