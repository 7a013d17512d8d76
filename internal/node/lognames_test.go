package node

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Members have their names in the log, wherever it speaks of them, and each key is there once.
func TestLogNamesMembers(t *testing.T) {
	var out bytes.Buffer
	names := map[string]string{"00000000000000a1": "n1", "00000000000000a2": "n2"}
	h := newLogHandler(slog.NewJSONHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && len(groups) == 0 {
			return slog.Attr{}
		}
		return a
	}}), func(id string) string {
		if names[id] != "" {
			return names[id]
		}
		return id
	})
	log := slog.New(h).With("node", "n1").With("component", "metadata")
	id := ring.NodeID("00000000000000a2")
	for _, c := range []struct {
		attrs []any
		want  string
	}{
		{[]any{"peer", id, "epoch", 7}, `"peer":"n2","epoch":7`},
		{[]any{"node", id}, `"peer":"n2"`},
		{[]any{"node", id, "peer", "x"}, `"peer":"n2","peer_2":"x"`},
		{[]any{"err", errors.New("dial 00000000000000a2: refused")}, `"err":"dial n2: refused"`},
		{[]any{"nodes", []ring.NodeID{id, "00000000000000a1"}}, `"nodes":"[n2 n1]"`},
		{[]any{"transfer", "00000000000000ff", "cluster", "00000000000000a200000000000000a2"}, `"transfer":"00000000000000ff","cluster":"00000000000000a200000000000000a2"`},
		{[]any{"node", ring.NodeID("00000000000000a1"), "epoch", 7}, `"epoch":7`},
		{[]any{"level", 3}, `"level_2":3`},
	} {
		out.Reset()
		log.Info("m", c.attrs...)
		if want := `{"level":"INFO","msg":"m","node":"n1","component":"metadata",` + c.want + "}\n"; out.String() != want {
			t.Errorf("got  %swant %s", out.String(), want)
		}
	}
	out.Reset()
	log.WithGroup("g").Info("m", "node", 1)
	if want := `{"level":"INFO","msg":"m","node":"n1","component":"metadata","g":{"node":1}}` + "\n"; out.String() != want {
		t.Errorf("got  %swant %s", out.String(), want)
	}
}
