package cut

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// A round collects recent writes for a reader: a backup or the archive. Each node keeps those writes in a tail for each
// slot (partition of a service), and a mark fixes how much of each tail the round gets. The round's coordinator has a
// session with each node, on a stream of OpRound. Each request is an ask and is answered by a report, both JSON. A send
// is answered by chunks instead, in the order of the slots, the last with FlagLast:
//
//	each piece: uvarint slot | uvarint len, items as in wire.AppendItem
//
// A slot's number is its partition, plus the ring's size for each service before its own in opening.Services.

type step string

const (
	stepPoll   step = "poll"
	stepReread step = "reread" // announces that the reader will scan the stored records of Slots
	stepMark   step = "mark"
	stepSend   step = "send"  // asks for the marked writes of Slots, and for all hints (writes held for replicas that are down)
	stepFlush  step = "flush" // like send, but the node drops those writes at once, to free memory
	stepEnd    step = "end"   // says that the reader has finished; it is the only request on its stream
)

type ask struct {
	Open  *opening   `json:"open,omitempty"` // set only in a session's first request
	Step  step       `json:"step"`
	Epoch ring.Epoch `json:"epoch"` // the version of the coordinator's ring
	// Begin, in a poll, has each slot note the end of its log. The slot reports current once it has applied that far.
	Begin   bool  `json:"begin,omitempty"`
	Hold    bool  `json:"hold,omitempty"` // poll: make new transactions and deliveries wait; false releases them
	Slots   []int `json:"slots,omitempty"`
	Without []int `json:"without,omitempty"` // send: the slots that the round has left out
}

type opening struct {
	Follower
	Token      string `json:"token"` // identifies this round
	Partitions int    `json:"partitions"`
	Settled    uint64 `json:"settled,omitempty"` // the node must give all further writes a timestamp after this one
}

type report struct {
	Epoch  ring.Epoch `json:"epoch"`
	Slots  []status   `json:"slots"`
	Floors []uint64   `json:"floors,omitempty"` // in a backup's mark: by slot, the time up to which the backup has all writes
	// LostHints lists the slots for which the node may have acknowledged hints that are missing from its tails.
	LostHints []int `json:"lost_hints,omitempty"`
	// Slow says that the handler of a timer or a message has been running for long. The round may have to wait for its
	// end.
	Slow bool `json:"slow,omitempty"`
	// Handlers has, by service, the age of its oldest running handler, if that is at least slot.SlowHandler.
	Handlers map[uint32]time.Duration `json:"handlers,omitempty"`
	// Awaits lists, by slot, the services from which the slot awaits the acknowledgement of messages.
	Awaits map[int][]uint32 `json:"awaits,omitempty"`
}

// status is the flags that a node reports for its replica of a slot. It is 0 if the node has none that can be read.
type status = byte

const (
	readable status = 1 << iota // the replica serves requests, and its writes are collected in a tail
	trusted                     // the reader has, or will have, all that the slot wrote before its tail began
	current                     // the replica has applied all that its log had at the last poll with Begin

	steady   status = 1 << 4 // no transaction or delivery has been under way at the replica since the last report
	awaiting status = 1 << 5 // the replica would be steady, but for the unacknowledged messages in report.Awaits
	stuck    status = 1 << 6 // the replica is not steady, and a long handler blocks its worker
)
