package matrix

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/node"
)

// alarms is what the cluster has told its operator: the warnings and errors of the logs, and the findings of the status.
type alarms struct {
	mu  sync.Mutex
	all []alarm
}

type alarm struct {
	at   time.Time
	text string
}

func (a *alarms) add(text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.all = append(a.all, alarm{time.Now(), text})
}

// first returns the first alarm since a time that has all the words; "" if there is none.
func (a *alarms) first(since time.Time, words ...string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, alarm := range a.all {
		lacks := func(word string) bool { return !strings.Contains(alarm.text, word) }
		if !alarm.at.Before(since) && !slices.ContainsFunc(words, lacks) {
			return alarm.text
		}
	}
	return ""
}

// whatWasSaid is for the end of a complaint about a service.
func (tr *trial) whatWasSaid(service string) string {
	if text := tr.alarms.first(tr.disturbed, service); text != "" {
		return fmt.Sprintf("the cluster has said: %.200s", text)
	}
	return "neither the logs nor the status name " + service
}

func (tr *trial) readStatus() {
	_ = tr.call(func(ctx context.Context, on *node.Node) error { // the next poll may get an answer
		status, err := on.Admin().Status(ctx)
		for _, finding := range status.Findings {
			tr.alarms.add(fmt.Sprintf("status: %s: %s: %s", finding.Kind, finding.Subject, finding.Text))
		}
		return err
	})
}

// alarmHandler is a log handler that adds to alarms.
type alarmHandler struct {
	alarms *alarms
	attrs  []slog.Attr
}

func (alarmHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (h alarmHandler) WithGroup(string) slog.Handler                  { return h }

func (h alarmHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return alarmHandler{h.alarms, slices.Concat(h.attrs, attrs)}
}

func (h alarmHandler) Handle(_ context.Context, r slog.Record) error {
	h.alarms.add(fmt.Sprint("log: ", r.Message, " ", slices.AppendSeq(slices.Clone(h.attrs), r.Attrs)))
	return nil
}
