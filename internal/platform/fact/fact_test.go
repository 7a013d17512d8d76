package fact

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestErrorsOfReleasesStateOneFactEach(t *testing.T) {
	released := map[Fact]error{
		NoMemory:       wire.Errorf(wire.Overload, "the node's memory for requests and replies is in use: try again, with fewer or smaller ones at a time"),
		ExceedsMemory:  wire.Errorf(wire.TooLarge, "this needs all or nearly all of the node's 64 MiB for requests and replies"),
		Panicked:       wire.Errorf(wire.Internal, "the vnode panicked: index out of range"),
		ForEndUser:     wire.Errorf(wire.ServiceError, "for the end user: the vnode panicked"),
		ReadOnly:       wire.Errorf(wire.Refused, wire.ReadOnly+": send them to the primary"),
		CrossSlot:      wire.Errorf(wire.BadRequest, "the keys are in different partitions: give them the same {tag}"),
		UnderWay:       wire.Errorf(wire.Conflict, "the message is on its way, and may have run at its target"),
		TooFewReplicas: errors.New("w=5 cannot be met: asked 5 of 3 replicas"),
		Undecodable:    errors.New("corrupt: a stored main.Lot: unexpected end of JSON input"),
	}
	for f := range released {
		if f.In(nil) {
			t.Errorf("nil states %q", f)
		}
		for stated, err := range released {
			if got := f.In(fmt.Errorf("call: %w", err)); got != (f == stated) {
				t.Errorf("%q in %q: %v", f, err, got)
			}
		}
	}
}

func TestServiceCannotStateAFactThatNeedsACode(t *testing.T) {
	for _, f := range []Fact{Panicked, ReadOnly, CrossSlot, UnderWay} {
		if f.In(wire.EncodeService(errors.New(string(f)))) {
			t.Errorf("a service's error states %q", f)
		}
	}
}
