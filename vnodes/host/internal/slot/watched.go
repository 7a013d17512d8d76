package slot

import (
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// watchedHost is the host as a handler that can be abandoned has it. Each method ends the handler's goroutine if it has been,
// and otherwise keeps that from happening until it returns. So an abandoned handler reads and writes nothing.
type watchedHost struct {
	host   bridge.Host[vnodes.Record]
	runner *contain.Runner
}

// visiting returns the callback of a scan, which is the handler's code again.
func visiting[K, V any](r *contain.Runner, fn func(key K, value V) bool) func(K, V) bool {
	return func(key K, value V) bool {
		r.Visit()
		more := fn(key, value)
		r.Enter()
		return more
	}
}

func (w *watchedHost) Record(key []byte) (vnodes.Record, bool, error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Record(key)
}

func (w *watchedHost) Held(key []byte) (vnodes.Record, bool, error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Held(key)
}

func (w *watchedHost) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Ascend(from, visiting(w.runner, fn))
}

func (w *watchedHost) Capability(name string) int {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Capability(name)
}

func (w *watchedHost) DropsUnknownFields() bool {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.DropsUnknownFields()
}

func (w *watchedHost) Settled() uint64 {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Settled()
}

func (w *watchedHost) Exact() bool {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Exact()
}

func (w *watchedHost) Now() time.Time {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Now()
}

func (w *watchedHost) Passed(t time.Time) bool {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Passed(t)
}

func (w *watchedHost) Warn(warning bridge.Warning) {
	defer w.runner.Leave(w.runner.Enter())
	w.host.Warn(warning)
}

func (w *watchedHost) Logger() *slog.Logger {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Logger()
}

func (w *watchedHost) Actor() (uint64, error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Actor()
}

func (w *watchedHost) NewStamp(have vnodes.Stamp) (vnodes.Stamp, error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.NewStamp(have)
}

func (w *watchedHost) Write(key []byte, r vnodes.Record) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Write(key, r)
}

func (w *watchedHost) At(name string, when time.Time, cmd []byte) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.At(name, when, cmd)
}

func (w *watchedHost) Cancel(name string) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Cancel(name)
}

func (w *watchedHost) CheckSend(service string) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.CheckSend(service)
}

func (w *watchedHost) Send(service, bucket string, key, cmd []byte) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Send(service, bucket, key, cmd)
}

func (w *watchedHost) Start(task []byte) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Start(task)
}

func (w *watchedHost) Map(bucket string, key []byte, name string) (bridge.Map, error) {
	defer w.runner.Leave(w.runner.Enter())
	m, err := w.host.Map(bucket, key, name)
	if err != nil {
		return nil, err
	}
	if own, ok := m.(*userMap); ok { // it belongs to this call alone
		own.watched = watchedMap{m, w.runner}
		return &own.watched, nil
	}
	return watchedMap{m, w.runner}, nil
}

// watchedMap is a map of a watchedHost.
type watchedMap struct {
	inner  bridge.Map
	runner *contain.Runner
}

func (w watchedMap) Get(key []byte) ([]byte, bool, error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.inner.Get(key)
}

func (w watchedMap) Scan(from, to []byte, descending bool, fn func(key, value []byte) bool) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.inner.Scan(from, to, descending, visiting(w.runner, fn))
}

func (w watchedMap) BirthsAt(prefix, key string) (txstate.Births, error) {
	defer w.runner.Leave(w.runner.Enter())
	return w.inner.BirthsAt(prefix, key)
}

func (w watchedMap) Put(key, value []byte, expires time.Time) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.inner.Put(key, value, expires)
}

func (w watchedMap) Delete(key []byte) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.inner.Delete(key)
}

func (w watchedMap) DeleteRange(from, to []byte) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.inner.DeleteRange(from, to)
}

func (w watchedMap) Replace(key, value []byte) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.inner.Replace(key, value)
}

func (w watchedMap) Owners(fn func(bucket string, key []byte) bool) error {
	defer w.runner.Leave(w.runner.Enter())
	return w.inner.Owners(visiting(w.runner, fn))
}
