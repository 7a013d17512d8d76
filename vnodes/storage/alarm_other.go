//go:build !linux

package storage

import "time"

// alarm is nothing here.
type alarm struct{}

func openAlarm() *alarm { return nil }

func (*alarm) close() error { return nil }

// doze waits for about d.
func (*alarm) doze(d time.Duration) { time.Sleep(d) }
