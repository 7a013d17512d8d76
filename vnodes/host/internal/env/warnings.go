package env

import (
	"bytes"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/ringcore/ringcore/vnodes"
)

// The bounds of a node's warnings.
const (
	warningKinds    = 16 // of a service; further ones count as otherKind
	warningSubjects = 8  // of a kind; further ones are only counted
	warningLife     = 24 * time.Hour

	maxWarningName = 200 // bytes of a kind, a subject or a key
	maxWarningText = 1000
)

const otherKind = "other"

// WarningMessage is the message with which a new warning is logged.
const WarningMessage = "warning of a service"

// Warning is the occurrences of a vnodes.Warning of one kind and subject.
type Warning struct {
	Service string    `json:"service"`
	Kind    string    `json:"kind"`
	Subject string    `json:"subject,omitempty"`
	Key     []byte    `json:"key,omitempty"` // of the call
	Record  []byte    `json:"record,omitempty"`
	Text    string    `json:"text"`
	Count   int64     `json:"count"`
	Last    time.Time `json:"last"`

	ends time.Time
}

// WarningKind is the warnings of one kind that a service has raised.
type WarningKind struct {
	Service, Kind string
	Total         int64     // since the node's start
	Current       []Warning // those that have not ended
}

// Warnings collects what the vnodes of a node warn of. It is safe for concurrent use.
type Warnings struct {
	log *slog.Logger

	mu       sync.Mutex // held for a few comparisons
	services map[string][]*WarningKind
}

func newWarnings(log *slog.Logger) *Warnings {
	return &Warnings{log: log, services: make(map[string][]*WarningKind)}
}

// Raise notes a warning of a call to key. One that is known already allocates nothing, unless it has Lasts.
func (all *Warnings) Raise(service string, key []byte, w vnodes.Warning) {
	if added, isNew := all.count(service, key, w); isNew {
		all.log.Warn(WarningMessage, "service", service, "kind", added.Kind, "text", added.String())
	}
}

func (all *Warnings) count(service string, key []byte, w vnodes.Warning) (added Warning, isNew bool) {
	now := time.Now()
	subject := clip(w.Subject, maxWarningName)
	all.mu.Lock()
	defer all.mu.Unlock()
	kind := all.kind(service, clip(w.Kind, maxWarningName))
	kind.Total++
	kind.expire(now)
	for i := range kind.Current {
		if known := &kind.Current[i]; known.Subject == subject {
			known.note(now, key, &w)
			return Warning{}, false
		}
	}
	if len(kind.Current) == warningSubjects {
		return Warning{}, false
	}
	added = Warning{Service: service, Kind: kind.Kind, Subject: strings.Clone(subject)}
	added.note(now, key, &w)
	kind.Current = append(kind.Current, added)
	return added, true
}

// note adds an occurrence. Of those with Lasts, it shows the one that lasts longest.
func (w *Warning) note(now time.Time, key []byte, raised *vnodes.Warning) {
	w.Count++
	w.Last = now
	ends := now.Add(warningLife)
	if raised.Lasts > 0 {
		ends = now.Add(min(raised.Lasts, warningLife))
	}
	if ends.Before(w.ends) {
		return
	}
	w.ends = ends
	if w.Count == 1 || raised.Lasts > 0 {
		w.Text = strings.Clone(clip(raised.Text, maxWarningText))
		w.Key = clipKey(key)
		w.Record = clipKey(raised.Record)
	}
}

// kind finds or adds a kind. mu is held.
func (all *Warnings) kind(service, name string) *WarningKind {
	kinds := all.services[service]
	for _, kind := range kinds {
		if kind.Kind == name {
			return kind
		}
	}
	if name != otherKind && (name == "" || len(kinds) >= warningKinds) {
		return all.kind(service, otherKind)
	}
	kind := &WarningKind{Service: service, Kind: strings.Clone(name)}
	all.services[service] = append(kinds, kind)
	return kind
}

func (k *WarningKind) expire(now time.Time) {
	k.Current = slices.DeleteFunc(k.Current, func(w Warning) bool { return now.After(w.ends) })
}

// Kinds returns a copy of all that was raised, in no order.
func (all *Warnings) Kinds() (kinds []WarningKind) {
	now := time.Now()
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, ofService := range all.services {
		for _, kind := range ofService {
			kind.expire(now)
			own := *kind
			own.Current = slices.Clone(kind.Current)
			kinds = append(kinds, own)
		}
	}
	return kinds
}

// String names the service, the keys and what has happened.
func (w *Warning) String() string {
	where := "service " + w.Service
	if len(w.Key) > 0 {
		where += ", key " + strconv.Quote(string(w.Key))
	}
	if len(w.Record) > 0 && !bytes.Equal(w.Record, w.Key) {
		where += ", record " + strconv.Quote(string(w.Record))
	}
	return where + ": " + w.Text
}

// clip returns at most n bytes of text, as UTF-8 without control characters: it goes to terminals and into labels.
func clip(text string, n int) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text[:min(len(text), n)])
}

func clipKey(key []byte) []byte { return bytes.Clone(key[:min(len(key), maxWarningName)]) }
