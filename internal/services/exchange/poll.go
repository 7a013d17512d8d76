package exchange

import (
	"container/list"
	"context"
	"crypto/rand"
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/internal/services/work"
)

// stock is how many stand-ins of one kind wait on a node, as far as this node knows.
type stock struct {
	tries int
	turn  uint64 // when it was last used, or appeared. The lowest goes next, so nodes and kinds are served round-robin
}

// setStock needs mu.
func (x *Exchange) setStock(m *member, kind Kind, tries int) {
	if m.stocks[kind] == nil {
		x.turns++
		m.stocks[kind] = &stock{turn: x.turns}
	}
	m.stocks[kind].tries = tries
}

// openPoll is a poll that waits on this node.
type openPoll struct {
	*want
	free   int
	place  *list.Element // in Exchange.idle; nil while it has a source
	chosen chan source
}

// source is where a poll is to look for tries.
type source struct {
	member *member
	kinds  []Kind // the one whose turn it is comes first
}

// Delivery is the tries that a poll has got. Their tasks are claimed.
type Delivery struct {
	Tries []work.Try
	// Undo must be called if it is certain that the tries do not reach the worker.
	Undo func()
}

// Poll waits for tries for a worker, for up to work.PollTime or until ctx ends. address is only shown to operators.
func (x *Exchange) Poll(ctx context.Context, service, address string, poll *work.Poll) (Delivery, error) {
	arrived := time.Now()
	if !x.cfg.Enabled() {
		return Delivery{}, work.ErrNoCapability
	}
	worker, err := x.arrive(service, address, poll)
	if err != nil {
		return Delivery{}, err
	}
	defer x.leave(worker)
	for task, argument := range poll.Ignored {
		x.cfg.Host().WarnOfIgnored(service, poll.Worker, task, argument)
	}
	var lost []string
	for _, id := range poll.Lost {
		lost = append(lost, lostID(service, id))
	}
	x.lose(lost...)
	ctx, cancel := context.WithTimeout(ctx, work.PollTime)
	defer cancel()
	if poll.Free > 0 {
		defer x.noteVacancy(worker)()
	}
	p := &openPoll{want: &worker.want, free: poll.Free, chosen: make(chan source, 1)}
	for poll.Free > 0 && ctx.Err() == nil {
		from, found := x.awaitSource(ctx, p)
		if !found {
			break
		}
		t := &take{From: x.cfg.Self, ID: rand.Text(), Kinds: from.kinds, Free: poll.Free, Worker: poll.Worker}
		if poll.ID != "" {
			t.Poll = lostID(service, poll.ID)
		}
		waited := time.Since(arrived)
		tries, goesOn := x.takeFrom(from.member, t)
		if len(tries) > 0 {
			return Delivery{Tries: forWorker(tries, waited), Undo: func() { x.lose(t.ID) }}, nil
		}
		if !goesOn {
			break
		}
	}
	return Delivery{}, nil
}

// NotRemote returns those of a poll's tasks that this node's release hands to no worker. That is no error, since workers may
// be deployed before the nodes.
func (x *Exchange) NotRemote(service string, tasks []string) []string {
	return x.cfg.Host().NotRemote(service, tasks)
}

// forWorker converts tries for the reply to a poll. A lease and a start count from the sending of the poll, so it adds waited: the time
// from the poll's arrival to the take.
func forWorker(tries []handed, waited time.Duration) (all []work.Try) {
	for i := range tries {
		try := tries[i].forWorker()
		try.LeaseMS += waited.Milliseconds()
		if try.StartMS > 0 {
			try.StartMS += waited.Milliseconds()
		}
		all = append(all, try)
	}
	return all
}

// forWorker returns the try with its arguments.
func (h *handed) forWorker() work.Try {
	try := h.Try
	if args := h.Value; args.Binary || !isJSON(args.Bytes) {
		try.ArgsBase64 = append([]byte{}, args.Bytes...) // not nil, or it would be left out
	} else {
		try.Args = args.Bytes
	}
	return try
}

func isJSON(b []byte) bool { return json.Valid(b) && utf8.Valid(b) }

// awaitSource waits until some node seems to have tries for p.
func (x *Exchange) awaitSource(ctx context.Context, p *openPoll) (_ source, found bool) {
	x.mu.Lock()
	p.place = x.idle.PushBack(p)
	x.choose(p)
	x.mu.Unlock()
	select {
	case from := <-p.chosen:
		return from, true
	case <-ctx.Done():
	case <-x.ctx.Done():
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if p.place == nil { // it has just got a source, whose tries are reserved for it
		return <-p.chosen, true
	}
	x.idle.Remove(p.place)
	return source{}, false
}

// dispatch gives the idle polls their sources, as far as the stocks of m go. mu is held.
func (x *Exchange) dispatch(m *member) {
	for e := x.idle.Front(); e != nil && m.hasStock(); {
		p := e.Value.(*openPoll)
		e = e.Next()
		x.choose(p)
	}
}

func (m *member) hasStock() bool {
	for _, st := range m.stocks {
		if st.tries > 0 {
			return true
		}
	}
	return false
}

// choose gives an idle poll a source, if there is one. It lowers the stocks by what the poll may take, so that one try
// does not wake all polls. The take corrects them. mu is held.
func (x *Exchange) choose(p *openPoll) {
	var from source
	var first *stock
	for _, m := range x.members {
		for kind, st := range m.stocks {
			if st.tries > 0 && (first == nil || st.turn < first.turn) && p.has(kind) {
				first = st
				from = source{member: m, kinds: append(from.kinds[:0], kind)}
			}
		}
	}
	if first == nil {
		return
	}
	x.turns++
	first.turn = x.turns
	room := first.reserve(p.free)
	for kind, st := range from.member.stocks {
		if st != first && st.tries > 0 && len(from.kinds) < p.free && p.has(kind) {
			from.kinds = append(from.kinds, kind)
			room = st.reserve(room)
		}
	}
	x.idle.Remove(p.place)
	p.place = nil
	p.chosen <- from
}

// reserve takes up to room tries off st, and returns the room that is left.
func (st *stock) reserve(room int) int {
	n := min(room, st.tries)
	st.tries -= n
	return room - n
}

// takeFrom gets tries from a node. It goes on if the worker leaves meanwhile, because the tries may be claimed already.
// goesOn is false if nothing that the poll takes would be used.
func (x *Exchange) takeFrom(m *member, t *take) (tries []handed, goesOn bool) {
	reply, err := x.call(x.ctx, m.id, &Request{Take: t}, takePatience)
	if err != nil {
		x.cfg.Logger.Debug("tries for a worker not taken", "peer", m.id, "err", err)
		x.lose(t.ID)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if err != nil {
		clear(m.stocks) // its next notice brings them back
	}
	if m != x.self {
		x.takeSupply(m, reply.Supply)
	}
	return reply.Tries, !reply.Lost && x.ctx.Err() == nil
}
