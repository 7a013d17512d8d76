// Package env is what all parts of a host share: the [Config], the registered services, the journal, the storage and
// the clock, the list of damaged files, and the pacing of bulk work. It holds no part's state and calls none.
//
// [Env] owns every goroutine of the host except the vnodes' workers: they start in Tasks, and end with Ctx.
package env
