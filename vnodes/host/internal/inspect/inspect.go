// Package inspect takes a partition's raw records apart for "service check", outside any node.
//
// Values and calls are checked as they pass. Only a service's own checks need more at once: for those it keeps the
// partition's states and one key's maps, up to a limit, and makes a Tx of them (copy.go). A [Run] is such a copy for a
// node's own sample of its workflow runs.
package inspect

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/check"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// inspection is the state of Partition.
type inspection struct {
	checker   *check.Checker
	service   string
	partition ring.Partition
	reader    maps.Reader

	states records
	owner  hidden.Owner // whose maps are passing
	maps   records      // those so far
	due    []string     // the names of those that have entries and a check
}

// Partition implements host.Inspect.
func Partition(c *check.Checker, service string, p ring.Partition, next func() (wire.Item, error)) error {
	in := &inspection{checker: c, service: service, partition: p, reader: maps.Reader{Passed: passed}}
	for !c.Hung {
		it, err := next()
		if err == io.EOF {
			break
		}
		if err == nil && !it.Deleted {
			err = in.take(it.Key, it.Value)
		}
		if err != nil {
			return err
		}
	}
	in.endOwner()
	return nil
}

func (in *inspection) take(key, value []byte) error {
	switch {
	case hidden.IsCall(key):
		return in.takeCall(key, value)
	case in.service != in.checker.Service:
		return nil
	case maps.Is(key):
		return in.takeMap(key, value)
	case !hidden.Is(key):
		in.checker.Record(key, value)
		in.keep(&in.states, key, value)
	}
	return nil
}

func (in *inspection) keep(into *records, key, value []byte) {
	if len(in.checker.Schema.Checks) > 0 {
		into.add(key, value)
	}
}

func (in *inspection) takeMap(key, value []byte) error {
	found, err := in.reader.Next(key, value)
	if err != nil {
		return err
	}
	if o := found.Owner; o.Bucket != in.owner.Bucket || !bytes.Equal(o.Key, in.owner.Key) {
		in.endOwner()
		in.owner = hidden.Owner{Bucket: o.Bucket, Key: bytes.Clone(o.Key)}
	}
	in.keep(&in.maps, key, value)
	if !found.Shown {
		return nil
	}
	in.checker.Entry(in.owner.Key, found.Map, found.Key, found.Value)
	if in.checker.Schema.Checks[found.Map] != nil && !slices.Contains(in.due, found.Map) {
		in.due = append(in.due, found.Map)
	}
	return nil
}

// endOwner runs the service's own checks on the key whose maps have passed.
func (in *inspection) endOwner() {
	for _, name := range in.due {
		key := &keyCopy{
			states: in.states, maps: in.maps,
			dropsUnknownFields: in.checker.DropsUnknownFields, capability: func(string) int { return 1 }, warn: in.checker.Warn,
		}
		in.checker.Key(name, key.tx(in.service, in.partition, in.owner))
	}
	in.due = nil
	in.maps = records{}
}

func (in *inspection) takeCall(key, value []byte) error {
	c, err := calls.Parse(key, value)
	if err != nil {
		return err
	}
	target, inOutbox := c.Lane.Target()
	if !inOutbox {
		target = wire.ServiceID(in.service)
	}
	if service, to, cmd, unsent := c.Unsent(); unsent {
		target = service
		c.Owner = to
		c.Body = cmd
	}
	checked := wire.ServiceID(in.checker.Service)
	if target == checked && c.Kind != calls.Chore {
		in.checker.Call(c.Key, in.describe(&c), c.Kind == calls.Task, c.Body)
	}
	h, _ := header.Parse(c.Body, header.Task|header.Question)
	if h.Envelope.Asked() && target == checked {
		in.checkAnswer(&c, c.Key, h.Envelope.Head)
	}
	if h.Has(header.Question) && h.Asker.Service == checked {
		in.checkAnswer(&c, h.Asker.Key, h.Asker.Head)
	}
	return nil
}

// checkAnswer checks the command that is to bring the outcome of c to a key. Its value is not known yet.
func (in *inspection) checkAnswer(c *calls.Call, key, head []byte) {
	in.checker.Call(key, "the answer to "+in.describe(c), false, question.Failed(head, io.EOF))
}

// describe names a call by the id that "service pending" shows.
func (in *inspection) describe(c *calls.Call) string {
	what := fmt.Sprintf("%v %d-%s", c.Kind, in.partition, strconv.FormatUint(c.ID, 36))
	if c.Parked() {
		what = "parked " + what
	}
	if in.service != in.checker.Service {
		what += " of service " + in.service
	}
	return what
}
