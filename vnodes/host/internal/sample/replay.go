package sample

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/inspect"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const (
	// maxRunBytes bounds the memory of a copy. It holds a full journal, but not the largest batches, whose runs are left out.
	maxRunBytes = 16 << 20
	// patience is how long a replay may take. The pool of handlers abandons it some seconds later.
	patience = 5 * time.Second
)

// examine replays a run, and notes it if it is a misfit. It returns how many bytes it has copied.
//
// The copy is no snapshot. But each turn writes the run's header, so a copy is whole if that has not changed meanwhile.
func (s *sampler) examine(v *slot.Vnode, r run) (copied int) {
	if s.halted || s.slots.Ctx.Err() != nil {
		return 0
	}
	header, found, err := v.Store.Get(headers.Key([]byte(r.key)))
	if !found || err != nil {
		return 0
	}
	r, open := runIn(v, []byte(r.key), &header)
	if !open {
		return 0
	}
	stored, copied, err := copyOf(v, r)
	if err != nil || copied > maxRunBytes {
		return copied
	}
	m := misfit{run: r, stamp: header.Stamp, why: s.replay(r, stored)}
	if m.why != "" && m.isCurrent(v) {
		s.misfits[r.workflow] = m
		s.warnOf(m)
	}
	return copied
}

// isCurrent reports whether the run is still as it was replayed.
func (m *misfit) isCurrent(v *slot.Vnode) bool {
	header, found, err := v.Store.Get(headers.Key([]byte(m.key)))
	return found && err == nil && header.Stamp == m.stamp
}

// copyOf copies the maps of a run's key. It stops once it has read over maxRunBytes, deleted records included.
func copyOf(v *slot.Vnode, r run) (stored *inspect.Run, read int, err error) {
	stored = &inspect.Run{Service: v.Service.Name, Partition: r.partition, Key: []byte(r.key)}
	prefix := hidden.Owner{Key: stored.Key}.KeyPrefix(hidden.TagMap, 0)
	err = v.Store.AscendFew(prefix, func(key []byte, record vnodes.Record) bool {
		if !bytes.HasPrefix(key, prefix) {
			return false
		}
		if !record.Deleted() {
			stored.Add(key, record.Value)
		}
		read += len(key) + len(record.Value)
		return read <= maxRunBytes
	})
	return stored, read, err
}

// replay returns why a run would be held; "" if it would not, or if that is unknown.
//
// The author's function may hang or end the process, and would do so on all nodes after each start. So it runs as a
// handler, and the first failure halts the sample, which leaves at most one goroutine behind. The call has no key, so that
// the pool takes all replays of a service for one call. It then admits none after one of them has ended a process, on any node.
func (s *sampler) replay(r run, stored *inspect.Run) (why string) {
	ctx, cancel := context.WithTimeout(s.slots.Ctx, patience)
	defer cancel()
	call := contain.Call{Ctx: ctx, Kind: contain.Sample, Service: s.service.Name, Partition: uint16(r.partition)}
	result := s.slots.Handlers.Run(&call, contain.HandlerFunc(func(*contain.Runner) ([]byte, error) {
		return s.slots.Guard(s.service, r.partition, func() ([]byte, error) {
			return []byte(stored.Misfit(s.check, s.slots.Config.Capability)), nil
		})
	}))
	if result.Failure == nil {
		return string(result.Reply)
	}
	s.halted = true
	s.slots.Log.Warn("sample of runs halted", "service", s.service.Name, "err", result.Failure)
	if result.Failure.MayRun() {
		return fmt.Sprintf("a replay of its run of %s hangs, so this node samples no more runs of the service", r.workflow)
	}
	return ""
}
