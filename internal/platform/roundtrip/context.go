package roundtrip

import "context"

type sourceKey struct{}

// With returns a context that carries source, for a part whose configuration has no value that could be a Source.
func With(ctx context.Context, source any) context.Context {
	return context.WithValue(ctx, sourceKey{}, source)
}

// In returns the Table of the source that ctx carries; nil without one.
func In(ctx context.Context) *Table { return Of(ctx.Value(sourceKey{})) }
