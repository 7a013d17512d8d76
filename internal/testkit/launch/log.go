package launch

import (
	"os"
	"strings"
	"sync"
)

// Log keeps the standard error of a server, also across restarts. The zero value keeps it in memory.
type Log struct {
	// Path names a file to append to instead. The server writes it directly, which costs a benchmark's driver no CPU.
	Path string
	// Echo copies a log in memory to this program's standard error, as it is written.
	Echo bool

	mu   sync.Mutex // guards text
	text strings.Builder
}

func (l *Log) open() (*os.File, error) {
	return os.OpenFile(l.Path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
}

// Write adds to a log in memory.
func (l *Log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Echo {
		_, _ = os.Stderr.Write(b)
	}
	return l.text.Write(b)
}

// String returns the log so far, or why its file cannot be read.
func (l *Log) String() string {
	if l.Path != "" {
		text, err := os.ReadFile(l.Path)
		if err != nil {
			return err.Error()
		}
		return string(text)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Tail returns the last n bytes of the log.
func (l *Log) Tail(n int) string {
	text := l.String()
	return text[max(0, len(text)-n):]
}
