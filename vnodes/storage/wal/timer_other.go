//go:build !linux

package wal

import "time"

// timer is nothing here.
type timer struct{}

func newTimer() *timer { return nil }

func (*timer) close() error { return nil }

// sleep waits for about d.
func (*timer) sleep(d time.Duration) { time.Sleep(d) }
