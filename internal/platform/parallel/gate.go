package parallel

import "context"

// Gate runs the costly part of a call, and may delay, bound or refuse it. It lets a caller begin many calls that
// mostly wait for other nodes, and still limit those that use the processor or the disk.
type Gate func(ctx context.Context, work func(context.Context) error) error

type gateKey struct{}

// WithGate returns a context in which Gated uses g.
func WithGate(ctx context.Context, g Gate) context.Context {
	return context.WithValue(ctx, gateKey{}, g)
}

// Gated runs work through the Gate of ctx, or at once if there is none.
func Gated(ctx context.Context, work func(context.Context) error) error {
	if g, ok := ctx.Value(gateKey{}).(Gate); ok {
		return g(ctx, work)
	}
	return work(ctx)
}
