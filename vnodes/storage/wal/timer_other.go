//go:build !linux

package wal

import "time"

// timer uses the runtime's timers on this platform.
type timer struct{}

func newTimer() *timer { return nil }

func (*timer) close() error { return nil }

// sleep waits for about d.
func (*timer) sleep(d time.Duration) { time.Sleep(d) }
