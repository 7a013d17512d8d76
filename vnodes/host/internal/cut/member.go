package cut

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

// answerTime is how long the coordinator of a round waits for the answer of a node that it needs.
const answerTime = 3 * time.Second

// member is the coordinator's handle on one node that takes part in a round. It calls that node's session, directly or
// over a stream. One goroutine uses it at a time.
type member struct {
	node   ring.NodeID
	ctx    context.Context
	cancel context.CancelFunc // aborts the session

	own      *session   // the session, if the member is the coordinator's own node; otherwise nil
	stream   env.Stream // the connection, if the member is another node
	asked    uint64
	patience time.Duration // the timeout for each answer

	pieces []piece // writes that were received, and are not merged yet
	more   bool    // the member has further chunks of writes to send
}

// ask sends the member a request that is answered with a report, such as a poll or a mark, and returns that report.
func (m *member) ask(c *Part, a *ask) (_ *report, err error) {
	if m.node == c.Node {
		if a.Open != nil {
			if m.own, err = c.open(a.Open); err != nil {
				return nil, err
			}
		}
		return m.own.report(m.ctx, a)
	}
	if err := m.tell(c, a); err != nil {
		return nil, err
	}
	f, err := m.read()
	if err != nil {
		return nil, err
	}
	r := new(report)
	return r, json.Unmarshal(f.Body, r)
}

// askPieces asks the member to send its collected writes, which the caller then reads with next.
func (m *member) askPieces(c *Part, a *ask) (err error) {
	if m.own != nil {
		m.pieces, err = m.own.send(m.ctx, a)
		return err
	}
	m.more = true
	return m.tell(c, a)
}

func (m *member) tell(c *Part, a *ask) error {
	if m.stream == nil {
		stream, err := c.Config.Dialer.Dial(m.ctx, m.node)
		if err != nil {
			return err
		}
		m.stream = stream
		context.AfterFunc(m.ctx, func() { _ = stream.Close() }) // this fails any read or write in progress
	}
	body, err := json.Marshal(a)
	if err != nil {
		return err
	}
	m.asked++
	if err := m.stream.SetDeadline(time.Now().Add(m.patience)); err != nil {
		return err
	}
	if err := m.stream.WriteFrame(&wire.Header{Kind: wire.KindRequest, Op: wire.OpRound, ID: m.asked, Epoch: c.Epoch()}, body); err != nil {
		return err
	}
	return m.stream.Flush()
}

func (m *member) read() (wire.Frame, error) {
	if err := m.stream.SetDeadline(time.Now().Add(m.patience)); err != nil {
		return wire.Frame{}, err
	}
	f, err := m.stream.ReadFrame()
	if err == nil && f.Code != wire.OK {
		err = &wire.Error{Code: f.Code, Message: string(f.Body)}
	}
	return f, err
}

// next returns the next piece of encoded writes from the member, if that belongs to slot i (one partition of one
// service), and otherwise nil.
func (m *member) next(i int) ([]byte, error) {
	for len(m.pieces) == 0 && m.more {
		f, err := m.read()
		if err != nil {
			return nil, err
		}
		m.more = f.Flags&wire.FlagLast == 0
		for rest := bytes.Clone(f.Body); len(rest) > 0; {
			number, n := binary.Uvarint(rest)
			items, after, ok := wire.CutBytes(rest[max(n, 0):])
			if n <= 0 || !ok {
				return nil, wire.ErrBody
			}
			m.pieces = append(m.pieces, piece{int(number), items})
			rest = after
		}
	}
	if len(m.pieces) == 0 || m.pieces[0].slot != i {
		return nil, nil
	}
	items := m.pieces[0].items
	m.pieces[0] = piece{}
	m.pieces = m.pieces[1:]
	return items, nil
}

// close ends the session. No request to the member may be in progress.
func (m *member) close() {
	m.cancel()
	if m.stream != nil {
		_ = m.stream.Close() // an error loses nothing, since tell has flushed each request
	}
	if m.own != nil {
		m.own.close()
	}
}
