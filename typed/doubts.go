package typed

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// DoubtfulTypes returns a warning for each part of the methods' types that its codec cannot hold, such as a field that
// is not exported. A node calls it at its start.
func (m Methods) DoubtfulTypes() []ringcore.Warning {
	var all []ringcore.Warning
	for i := range m {
		f := &m[i]
		for _, d := range f.doubts() {
			if !slices.ContainsFunc(all, func(w ringcore.Warning) bool { return w.Subject == d.Subject }) {
				text := fmt.Sprintf("in a type of the %s %.100q, %.200s %s", f.kind, f.name, d.Subject, d.Why)
				all = append(all, ringcore.Warning{Kind: "doubtful_type", Subject: d.Subject, Text: text})
			}
		}
	}
	return all
}

// doubts judges the types that f stores, takes and returns.
func (f *Method) doubts() (all []jsoncodec.Doubt) {
	types := []*storing{f.state, f.entries, f.result}
	if f.callable() {
		types = append(types, new(newStoring(jsoncodec.ShapeFor(f.takes.of), f.takes.codec)))
	}
	if f.endpoint != nil {
		types = append(types, new(newStoring(jsoncodec.ShapeFor(f.endpoint().Reply), f.takes.codec)))
	}
	for _, t := range types {
		if t != nil {
			all = append(all, t.shape.Doubts(t.codec)...)
			all = append(all, t.misfit()...)
		}
	}
	return all
}
