package ringcoretest

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/node/indexes"
	"github.com/ringcore/ringcore/internal/testkit/lonely"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/host"
)

const (
	sandboxNode       = ring.NodeID("000000000000000a")
	sandboxPartitions = 16
)

var sandboxEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Sandbox runs single handlers without a cluster. It is a typed.Caller. State and maps work as on a node, but messages,
// timers and tasks never run: they are only recorded, and you can inspect them with [Sent], [Timers] and [Started]. A
// typed.Index stays empty, because indexes are updated by messages.
//
//	box := ringcoretest.NewSandbox(t, cfg)
//	_, err := bid.Do(t.Context(), box, "lot-7", 120)
//	timers := ringcoretest.Timers(box, closing)
type Sandbox struct {
	t      testing.TB
	host   *host.Manager
	passed atomic.Int64 // since sandboxEpoch, as a time.Duration
}

// NewSandbox returns an empty Sandbox, which is closed with the test. It uses only the fields Services, Capabilities,
// Hold and Logger of cfg. Without a Logger, warnings go to the test's output.
func NewSandbox(t testing.TB, cfg ringcore.Config) *Sandbox {
	t.Helper()
	versions, err := node.NewestVersions(node.Config(cfg))
	if err != nil {
		t.Fatalf("ringcore.Config: %v", err)
	}
	for _, id := range indexes.Declared(cfg.Services) {
		versions[id.Complete()] = 1
	}
	s := &Sandbox{t: t}
	services := slices.Clone(cfg.Services)
	for i := range services {
		services[i].N = 1
	}
	world := lonely.New(ring.New(sandboxPartitions, 1, sandboxNode))
	warnings := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	s.host, err = host.Open(host.Config{
		ClusterID: "sandbox", Node: sandboxNode, Memory: true, Fresh: true, Services: services, HoldCalls: true,
		Rings: world, Transfers: world, Dialer: world, Up: func(ring.NodeID) bool { return true },
		Capability: func(name string) int { return versions[name] },
		Logger:     cmp.Or(cfg.Logger, warnings),
		Now:        s.Now,
	})
	if err != nil {
		t.Fatalf("ringcore.Config: %v", err)
	}
	t.Cleanup(func() {
		if err := s.host.Close(); err != nil {
			t.Errorf("close the sandbox: %v", err)
		}
	})
	return s
}

// Now returns the time that Tx.Now reports. Only Advance changes it.
func (s *Sandbox) Now() time.Time { return sandboxEpoch.Add(time.Duration(s.passed.Load())) }

// Advance moves the clock forward. No timer runs.
func (s *Sandbox) Advance(d time.Duration) {
	s.t.Helper()
	if d < 0 || d > mostSkipped-time.Duration(s.passed.Load()) {
		s.t.Fatalf("Advance(%v): the clock moves only forward, and 100 years in all", d)
	}
	s.passed.Add(int64(d))
}

// Command runs a command as a trusted caller.
func (s *Sandbox) Command(ctx context.Context, service string, call ringcore.Call) ([]byte, error) {
	return s.run(ctx, wire.OpCommand, service, call)
}

// Query runs a query as a trusted caller.
func (s *Sandbox) Query(ctx context.Context, service string, call ringcore.Call) ([]byte, error) {
	return s.run(ctx, wire.OpRead, service, call)
}

// Cover runs a coverage query or an aggregate.
func (s *Sandbox) Cover(ctx context.Context, service string, body []byte, _ ringcore.CoverOptions, emit func(ringcore.CoverItem) error) (ringcore.CoverResult, error) {
	err := s.checkService(service)
	for p := ring.Partition(0); p < sandboxPartitions && err == nil; p++ {
		call := wire.CoverCall{Service: wire.ServiceID(service), Partition: uint16(p), Gen: 1, Epoch: 1, Body: body}
		err = s.host.Cover(ctx, &call, func(it *wire.Item) error {
			if it.Deleted {
				return nil
			}
			return emit(ringcore.CoverItem{Partition: p, Node: sandboxNode, Item: *it})
		})
	}
	return ringcore.CoverResult{Complete: err == nil}, err
}

func (s *Sandbox) checkService(name string) error {
	if _, ok := s.host.Service(wire.ServiceID(name)); !ok {
		return wire.Errorf(wire.NotSupported, "the sandbox has no service %q: add it to Config.Services", name)
	}
	return nil
}

func (s *Sandbox) run(ctx context.Context, op wire.Op, service string, call ringcore.Call) ([]byte, error) {
	if err := cmp.Or(ctx.Err(), s.checkService(service)); err != nil {
		return nil, err
	}
	call.Key = bytes.Clone(call.Key) // the host may keep it
	p := ring.Locate(ring.HashKey(call.Bucket, call.Key), sandboxPartitions)
	answers := make(chan *wire.Error, 1)
	s.host.Dispatch(&wire.Request{
		Op: op, Service: wire.ServiceID(service), Partition: uint16(p), Gen: 1, Epoch: 1, Call: call,
		Replier: wire.ReplyFunc(func(code wire.Code, _ uint64, body []byte) { answers <- &wire.Error{Code: code, Message: string(body)} }),
	})
	answer := <-answers // the host abandons a handler that hangs
	if answer.Code != wire.OK {
		return nil, answer
	}
	return []byte(answer.Message), nil
}

// Deferred returns a caller that runs commands as a timer or a message would. It can therefore run Internal
// commands.
func (s *Sandbox) Deferred() typed.Caller { return deferredCaller{s} }

type deferredCaller struct{ *Sandbox }

func (d deferredCaller) Command(ctx context.Context, service string, call ringcore.Call) ([]byte, error) {
	call.Flags |= wire.CallDeliver
	return d.Sandbox.Command(ctx, service, call)
}

// As returns a caller that acts as the named end user; see [As].
func (s *Sandbox) As(name string) typed.Caller { return endUser{s, name} }
