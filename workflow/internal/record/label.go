package record

import (
	"maps"
	"strings"
	"unicode/utf8"

	"github.com/ringcore/ringcore/internal/services/runcalls"
)

// LabelsCapability says that all members store labels, and search by them.
const LabelsCapability = runcalls.LabelsCapability

// The limits of a run's labels. Each turn writes them again, with the header.
const (
	MaxLabels     = 16
	MaxLabelName  = 64
	MaxLabelValue = 255
)

// Label is a label's name and value. An empty value removes the label.
type Label struct{ Name, Value string }

// NewLabel returns a label as it is stored and searched for.
func NewLabel(name, value string) Label {
	return Label{Name: cutLabel(name, MaxLabelName), Value: cutLabel(value, MaxLabelValue)}
}

// cutLabel returns the whole characters that fit into so many bytes. It replaces each byte that is not UTF-8, since JSON
// cannot hold it.
func cutLabel(text string, most int) string {
	if len(text) <= most && utf8.ValidString(text) {
		return text
	}
	var cut strings.Builder
	for _, r := range text {
		if cut.Len()+utf8.RuneLen(r) > most {
			break
		}
		cut.WriteRune(r)
	}
	return cut.String()
}

// SetLabels gives the run these labels, of which no two have the same name. It returns those that it has no room for.
func (h *Header) SetLabels(labels []Label) (dropped []Label) {
	h.Labels = maps.Clone(h.Labels) // a dry run may share them
	for _, l := range labels {
		if _, has := h.Labels[l.Name]; has && l.Value == "" {
			delete(h.Labels, l.Name)
			h.NoteRemovedLabel()
		}
	}
	for _, l := range labels {
		switch _, has := h.Labels[l.Name]; {
		case l.Value == "":
		case has || len(h.Labels) < MaxLabels:
			Put(&h.Labels, l.Name, l.Value)
		default:
			dropped = append(dropped, l)
		}
	}
	if len(h.Labels) == 0 {
		h.Labels = nil
	}
	return dropped
}

// NoteRemovedLabel records that the function has removed a label which it had set.
func (h *Header) NoteRemovedLabel() { h.RemovedLabel = true }
