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

func (w *watchedHost) WarnOfCopy(task []byte, started txstate.TaskOptions) {
	defer w.runner.Leave(w.runner.Enter())
	w.host.WarnOfCopy(task, started)
}

func (w *watchedHost) Logger() *slog.Logger {
	defer w.runner.Leave(w.runner.Enter())
	return w.host.Logger()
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

// watchedWriter is to a command's writes what its watchedHost is to its reads.
type watchedWriter struct{ t *commandTx }

func (w watchedWriter) Actor() (uint64, error) {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return w.t.Actor()
}

func (w watchedWriter) NewStamp(have vnodes.Stamp) (vnodes.Stamp, error) {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return w.t.NewStamp(have)
}

func (w watchedWriter) Write(key []byte, r vnodes.Record) error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return visibleWriter{w.t}.Write(key, r)
}

func (w watchedWriter) At(name string, when time.Time, cmd []byte) error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return w.t.At(name, when, cmd)
}

func (w watchedWriter) Cancel(name string) error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return w.t.Cancel(name)
}

func (w watchedWriter) CheckSend(service string) error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return w.t.CheckSend(service)
}

func (w watchedWriter) Send(service, bucket string, key, cmd []byte) error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return w.t.Send(service, bucket, key, cmd)
}

func (w watchedWriter) Start(task []byte) error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return w.t.Start(task)
}

func (w watchedWriter) Purge() error {
	defer w.t.runner().Leave(w.t.runner().Enter())
	return w.t.Purge()
}
