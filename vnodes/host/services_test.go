package host_test

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// fickle panics when it is asked anything.
type fickle struct{ hosttest.Vnode }

func (*fickle) Blind([]byte) bool                        { panic("as told") }
func (*fickle) Resolve([]byte, [][]byte) ([]byte, error) { panic("as told") }

// openWith opens a node with services and returns the error.
func openWith(t *testing.T, services ...vnodes.Service) error {
	t.Helper()
	w := hosttest.NewWorld(t, 1, 3)
	n := w.Node(1)
	n.Stop()
	v := &hosttest.View{N: n, St: w.State(), Notify: make(chan struct{}), Gone: make(chan struct{})}
	m, err := host.Open(env.Config{
		ClusterID: "sim", Node: n.ID, Memory: true, Services: services,
		Rings: v, Transfers: v, Dialer: v, Up: func(ring.NodeID) bool { return true }, Logger: n.Log.Logger(),
	})
	if err == nil {
		err = m.Close()
	}
	return err
}

// What may be registered, and what the error says otherwise.
func TestRegister(t *testing.T) {
	newPlain := func(ring.Partition) vnodes.Vnode { return hosttest.Plain{} }
	named := func(name string) vnodes.Service { return hosttest.Service(name, 1) }
	for name, c := range map[string]struct {
		services []vnodes.Service
		want     string // part of the error; empty for none
	}{
		"good names":       {[]vnodes.Service{named("kv"), named("a"), named("a-b_c9"), named(strings.Repeat("x", 63))}, ""},
		"no name":          {[]vnodes.Service{named("")}, "a name is 1 to 63"},
		"long name":        {[]vnodes.Service{named(strings.Repeat("x", 64))}, "a name is 1 to 63"},
		"upper case":       {[]vnodes.Service{named("Kv")}, "a name is 1 to 63"},
		"digit first":      {[]vnodes.Service{named("9kv")}, "a name is 1 to 63"},
		"path":             {[]vnodes.Service{named("../kv")}, "a name is 1 to 63"},
		"twice":            {[]vnodes.Service{named("kv"), named("kv")}, "choose another name"},
		"no New":           {[]vnodes.Service{{Name: "kv", N: 1}}, "New is missing"},
		"negative n":       {[]vnodes.Service{hosttest.Service("kv", -1)}, "must be 0 to 7"},
		"large n":          {[]vnodes.Service{hosttest.Service("kv", 8)}, "must be 0 to 7"},
		"reads with n=1":   {[]vnodes.Service{{Name: "kv", N: 1, New: newPlain}}, ""},
		"reads with n=3":   {[]vnodes.Service{{Name: "kv", N: 3, New: newPlain}}, ""},
		"reads by default": {[]vnodes.Service{{Name: "kv", New: newPlain}}, ""},
	} {
		var err error
		sim.Bubble(t, func(t *testing.T) { err = openWith(t, c.services...) })
		switch {
		case c.want == "" && err != nil:
			t.Errorf("%s: %v", name, err)
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: %v, want %q in it", name, err, c.want)
		}
	}
}

// What routing is told of a service, and that its questions may panic.
func TestServiceInfo(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 3, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{
				hosttest.Service("kv", 0),
				{Name: "one", N: 1, New: func(ring.Partition) vnodes.Vnode { return hosttest.Plain{} }},
				{Name: "fickle", New: func(ring.Partition) vnodes.Vnode { return &fickle{} }},
			}
		})
		m := w.Node(1).Host.Load()
		info, ok := m.Service(wire.ServiceID("kv"))
		if !ok || info.Name != "kv" || info.N != 3 || info.Resolves || !info.Blind([]byte("put x")) || info.Blind([]byte("append x")) {
			t.Errorf("%+v, %v", info, ok)
		}
		if info, ok := m.Service(wire.ServiceID("one")); !ok || info.N != 1 || info.Blind(nil) {
			t.Errorf("%+v, %v", info, ok)
		}
		if _, ok := m.Service(wire.ServiceID("other")); ok {
			t.Error("an unknown service is known")
		}
		info, _ = m.Service(wire.ServiceID("fickle"))
		if !info.Resolves || info.Blind(nil) {
			t.Errorf("a command that makes Blind panic is blind: %+v", info)
		}
		if _, err := m.Resolve(wire.ServiceID("fickle"), 0, nil, [][]byte{nil}); env.AsError(err).Code != wire.Internal {
			t.Errorf("a panic in Resolve: %v", err)
		}
		if b, err := m.Resolve(wire.ServiceID("kv"), 0, nil, [][]byte{[]byte("x")}); string(b) != "x" || err != nil {
			t.Errorf("without Resolve: %q, %v", b, err)
		}
		if _, err := m.Resolve(wire.ServiceID("other"), 0, nil, nil); env.AsError(err).Code != wire.BadRequest {
			t.Errorf("of an unknown service: %v", err)
		}
	})
}
