package backupclient_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// An older node goes on from its tails, which is wrong if those do not have all that the archive lacks.
func TestRollbackForgetsNoUnreadService(t *testing.T) {
	accepted := errors.New("the node runs the round")
	older := &backupclient.Client{Send: func(_ context.Context, r backupclient.Request, _ func(io.Reader) error) error {
		if bytes.Contains(r.Body, []byte("left_out")) {
			return wire.Errorf(wire.BadRequest, "unknown field")
		}
		return accepted
	}}
	for left, want := range map[lack.LeftOut]error{
		{Lack: lack.Lack{Service: "s", Since: time.Now()}}:  accepted,
		{Lack: lack.Lack{Service: "s"}, Reread: time.Now()}: archive.ErrStartOver,
	} {
		position, err := json.Marshal(rounds.Cursor{Archive: "a", LeftOut: []lack.LeftOut{left}})
		if err != nil {
			t.Fatal(err)
		}
		last := &archive.Head{Round: archive.Round{Position: position}}
		if _, err := older.Source().Round(t.Context(), "a", last, io.Discard); !errors.Is(err, want) {
			t.Errorf("after %s: %v, want %v", position, err, want)
		}
	}
}
