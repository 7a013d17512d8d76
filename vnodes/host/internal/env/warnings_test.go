package env

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes"
)

func TestWarningsAreBoundedAndExpire(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 2*warningLife)
		var log strings.Builder
		all := newWarnings(slog.New(slog.NewTextHandler(&log, nil)))
		want := func(wantCurrent int) {
			t.Helper()
			kinds := all.Kinds()
			total, current := int64(0), 0
			for _, kind := range kinds {
				total += kind.Total
				current += len(kind.Current)
			}
			if len(kinds) != warningKinds+1 || total != 2000 || current != wantCurrent {
				t.Errorf("%d kinds with %d warnings, %d of them current", len(kinds), total, current)
			}
		}
		for i := range 2000 {
			all.Raise("s", []byte("k"), vnodes.Warning{Kind: fmt.Sprint(i % 20), Subject: fmt.Sprint(i % 1000), Text: "text"})
		}
		const most = (warningKinds + 1) * warningSubjects
		want(most)
		if lines := strings.Count(log.String(), "\n"); lines != most {
			t.Errorf("%d lines in the log, want %d", lines, most)
		}
		time.Sleep(warningLife + time.Second)
		want(0)
	})
}
