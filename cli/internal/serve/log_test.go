package serve

import (
	"bytes"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// blockedWriter takes nothing until it is let go.
type blockedWriter struct {
	free chan struct{}
	mu   sync.Mutex
	got  bytes.Buffer
}

func (w *blockedWriter) Write(b []byte) (int, error) {
	<-w.free
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.got.Write(b)
}

// Who reads a log and stands still holds up nobody, and learns how much is missing.
func TestLogReaderStandsStill(t *testing.T) {
	to := &blockedWriter{free: make(chan struct{})}
	w := newLogWriter(to)
	for range 2 * logWaiting {
		if _, err := w.Write([]byte("line\n")); err != nil {
			t.Fatal(err)
		}
	}
	close(to.free)
	testcluster.Eventually(t, "there is room again", func() error {
		_, err := w.Write([]byte("last\n"))
		to.mu.Lock()
		defer to.mu.Unlock()
		if !strings.Contains(to.got.String(), "lines of this log are lost") {
			return os.ErrNotExist
		}
		return err
	})
	w.Close()
	_, _ = w.Write([]byte("too late\n"))
	select {
	case <-w.done:
	case <-time.After(time.Minute):
		t.Error("it has not ended")
	}
}
