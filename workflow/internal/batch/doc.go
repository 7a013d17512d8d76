// Package batch runs the tasks of a batch, through a [Pump]. It calls no workflow function, and the cost of a turn does
// not depend on the number of items. Each try is started on its own, so that retries keep to the pace too.
package batch
