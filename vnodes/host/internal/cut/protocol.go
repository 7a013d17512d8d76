package cut

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// A session is a stream of OpRound. Each request is an ask and is answered by a report, both JSON. A send is answered
// by chunks instead, in the order of the slots, the last with FlagLast:
//
//	each piece: uvarint slot | uvarint len, items as in wire.AppendItem
//
// A slot's number is its partition, plus the ring's size for each service before its own in opening.Services.

type step string

const (
	stepPoll   step = "poll"
	stepReread step = "reread" // the reader is about to read the records of Slots
	stepMark   step = "mark"
	stepSend   step = "send"  // the marked writes of Slots, and all hints
	stepFlush  step = "flush" // as send, and the node forgets them: it needs the room
	stepEnd    step = "end"   // the only one of its stream: the reader has finished
)

type ask struct {
	Open    *opening   `json:"open,omitempty"` // in the first one
	Step    step       `json:"step"`
	Epoch   ring.Epoch `json:"epoch"`           // the coordinator's
	Begin   bool       `json:"begin,omitempty"` // poll: from now on, a slot is current once it has applied what its log has now
	Hold    bool       `json:"hold,omitempty"`  // poll: hold new spanning operations, or else release them
	Slots   []int      `json:"slots,omitempty"`
	Without []int      `json:"without,omitempty"` // send: the slots that the round has left out
}

type opening struct {
	Follower
	Token      string `json:"token"` // of this round
	Partitions int    `json:"partitions"`
	Settled    uint64 `json:"settled,omitempty"` // the node is to issue no more stamps up to this time
}

type report struct {
	Epoch  ring.Epoch `json:"epoch"`
	Slots  []status   `json:"slots"`
	Floors []uint64   `json:"floors,omitempty"` // of a backup's mark; see tail.floor
	// LostHints are the slots for which the node may have acknowledged writes that are in none of its tails.
	LostHints []int `json:"lost_hints,omitempty"`
	// Slow says that a timer or a message has been running for long. A cut may have to wait for its end.
	Slow bool `json:"slow,omitempty"`
	// Handlers has, by service, the age of its oldest running handler, if that is at least slot.SlowHandler.
	Handlers map[uint32]time.Duration `json:"handlers,omitempty"`
	// Awaits has, by slot, the services to which it has batches of messages under way.
	Awaits map[int][]uint32 `json:"awaits,omitempty"`
}

// status is what a node says of a slot. It is 0 for one that cannot be read there.
type status = byte

const (
	readable status = 1 << iota // it serves, and has a tail
	trusted                     // the reader has, or will have, all that the slot wrote before its tail began
	current                     // it has applied what its log had at the last Begin

	steady   status = 1 << 4 // it is quiescent, and has taken no step of a spanning operation since the last report
	awaiting status = 1 << 5 // it would be steady but for the batches in report.Awaits
	stuck    status = 1 << 6 // it is not steady, and its worker is busy with one call
)
