package env

import (
	"sync"
	"time"
)

// Each service may log so many lines in a period.
const (
	logLines  = 10
	logPeriod = 10 * time.Second
)

// LogLimit limits the rate of one kind of line in the log, for each service. The zero value is ready.
type LogLimit struct {
	mu       sync.Mutex
	services map[string]*logged
}

// logged counts the lines of a service.
type logged struct {
	since   time.Time // the beginning of the period
	lines   int       // in the period
	skipped int       // since the last line
}

// Admit reports whether a service may log a line now, and if so how many it has skipped since its last one.
func (l *LogLimit) Admit(service string) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.services == nil {
		l.services = make(map[string]*logged)
	}
	s := l.services[service]
	if s == nil {
		s = new(logged)
		l.services[service] = s
	}
	if time.Since(s.since) >= logPeriod {
		s.since = time.Now()
		s.lines = 0
	}
	if s.lines == logLines {
		s.skipped++
		return 0, false
	}
	s.lines++
	skipped = s.skipped
	s.skipped = 0
	return skipped, true
}
