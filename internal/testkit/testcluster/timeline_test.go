package testcluster

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	vnodehost "github.com/ringcore/ringcore/vnodes/host"
)

// The goroutines of a killed node go on while it is closed, and meet errors that no real node would live to see.
func TestKilledNodeLogsNothing(t *testing.T) {
	l := newTimeline()
	var own strings.Builder
	log, mute := l.logger(slog.New(slog.NewTextHandler(&own, nil)))
	log = log.With("node", "n1").WithGroup("part")
	log.Warn(vnodehost.WarningMessage, "text", "alive")
	mute()
	log.Warn(vnodehost.WarningMessage, "text", "dead")

	if !slices.Equal(l.warnings, []string{"alive"}) {
		t.Errorf("the warnings are %q", l.warnings)
	}
	for name, text := range map[string]string{"timeline": strings.Join(l.lines, "\n"), "test's logger": own.String()} {
		if !strings.Contains(text, "alive") || strings.Contains(text, "dead") {
			t.Errorf("the %s has %q", name, text)
		}
	}
}
