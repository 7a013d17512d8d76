package hidden

import (
	"encoding/binary"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Lane is the common beginning of the keys of calls that wait in line.
type Lane string

// The lanes of a partition, besides one outbox for each partition that it sends to.
const (
	Queue  = Lane(Prefix + string(TagQueue))
	Tasks  = Lane(Prefix + string(TagTask))
	Parked = Lane(Prefix + string(TagParked))
)

// Outboxes begins the lane of every outbox. No call has a lower key.
const Outboxes = Prefix + string(TagOutbox)

// Outbox returns the lane of the messages for partition p of a service.
func Outbox(service uint32, p ring.Partition) Lane {
	b := binary.BigEndian.AppendUint32(append(make([]byte, 0, 32), Outboxes...), service)
	return Lane(binary.BigEndian.AppendUint16(b, uint16(p)))
}

// IsOutbox reports whether l is an outbox.
func (l Lane) IsOutbox() bool { return len(l) != len(Queue) }

// Target returns the service that an outbox sends to; false for another lane.
func (l Lane) Target() (service uint32, ok bool) {
	if !l.IsOutbox() {
		return 0, false
	}
	return binary.BigEndian.Uint32([]byte(l[len(Outboxes):])), true
}

// HeadKey is the key of an outbox's head.
func (l Lane) HeadKey() []byte { return []byte(Prefix + string(TagHead) + string(l[len(Outboxes):])) }

// From is the first key of l at time t or later.
func (l Lane) From(t uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, len(l)+16), l...), t) // with room for an ID
}

// Has reports whether key is in l.
func (l Lane) Has(key []byte) bool { return len(key) > len(l) && string(key[:len(l)]) == string(l) }

// Waiting returns the lane of a call's key and its time there; false for a parked call and any other key.
func Waiting(key []byte) (l Lane, t uint64, ok bool) {
	if !IsCall(key) || Parked.Has(key) {
		return "", 0, false
	}
	return LaneOf(key), CallTime(key), true
}

// LaneOf returns the lane in key, which must be that of a call.
func LaneOf(key []byte) Lane {
	switch key[len(Prefix)] { // the constants need no allocation
	case TagQueue:
		return Queue
	case TagTask:
		return Tasks
	}
	return Lane(key[:LaneSize(key)])
}

// LaneSize is the length of the lane in a call's key, 0 for any other key.
func LaneSize(key []byte) (n int) {
	if !Is(key) || len(key) == len(Prefix) {
		return 0
	}
	switch key[len(Prefix)] {
	case TagQueue, TagTask, TagParked:
		n = len(Queue)
	case TagOutbox:
		n = len(Outboxes) + 6
	}
	if len(key) < n+16 {
		return 0
	}
	return n
}

// IsCall reports whether key belongs to a deferred call.
func IsCall(key []byte) bool { return LaneSize(key) > 0 }

// InOutbox reports whether key belongs to a message which is not delivered yet.
func InOutbox(key []byte) bool { return Lane(Outboxes).Has(key) && LaneSize(key) > 0 }

// TargetOf returns the service for which the message under key waits in an outbox; false for any other key.
func TargetOf(key []byte) (service uint32, ok bool) {
	if !IsCall(key) {
		return 0, false
	}
	return Lane(key[:LaneSize(key)]).Target()
}

// CallTime returns the time in key, which must be that of a call.
func CallTime(key []byte) uint64 { return binary.BigEndian.Uint64(key[LaneSize(key):]) }

// CallID returns the ID in key, which must be that of a call.
func CallID(key []byte) uint64 { return binary.BigEndian.Uint64(key[LaneSize(key)+8:]) }
