package data

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	watchSilence = 45 * time.Second // three missed heartbeats
	watchRetry   = 500 * time.Millisecond
)

// event is a server-sent event. A heartbeat has no data.
type event struct{ name, data, id string }

// eventStream reads server-sent events. Once it has been connected, it reconnects to the endpoints in turn.
type eventStream struct {
	*app
	request  func() base.Request
	handle   func(event) (done bool, err error)
	greeting string // noted when it is connected; may be empty

	state streamState
}

type streamState int

const (
	neverConnected streamState = iota
	connected
	reconnecting // it has reported the loss of its connection
)

// run returns when handle is done or fails, at a lasting refusal, and without an error when ctx ends.
func (s *eventStream) run(ctx context.Context, api *base.APIClient) error {
	for {
		retry, err := s.read(ctx, api)
		if ctx.Err() != nil {
			return nil
		}
		if !retry || s.state == neverConnected {
			return err
		}
		if s.state == connected {
			s.Note("reconnecting: %v", err)
		}
		s.state = reconnecting
		api.Endpoints = slices.Concat(api.Endpoints[1:], api.Endpoints[:1])
		system.Sleep(ctx, watchRetry)
	}
}

// read handles the events of one connection.
func (s *eventStream) read(ctx context.Context, api *base.APIClient) (retry bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(s.Timeout, func() { cancel(base.Failf(base.ExitTimeout, "", "the node does not answer")) })
	defer silence.Stop()
	res, err := api.Send(ctx, s.request())
	if err != nil {
		p, refused := errors.AsType[*base.ProblemError](err)
		return !refused || p.Status >= http.StatusBadGateway, cmp.Or(context.Cause(ctx), err)
	}
	defer res.Body.Close()
	if s.greeting != "" && s.state != connected {
		s.Note("%s", s.greeting)
	}
	s.state = connected
	lines := bufio.NewReader(res.Body)
	var e event
	for {
		silence.Reset(watchSilence)
		line, err := lines.ReadString('\n')
		if err != nil {
			return true, fmt.Errorf("the stream ended: %w", cmp.Or(context.Cause(ctx), err))
		}
		switch field, value, _ := strings.Cut(strings.TrimSpace(line), ": "); {
		case field == "event":
			e.name = value
		case field == "data":
			e.data = value
		case field == "id":
			e.id = value
		case line == "\n":
			if done, err := s.handle(e); done || err != nil {
				return false, err
			}
			e = event{}
		}
	}
}
