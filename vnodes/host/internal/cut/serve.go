package cut

import (
	"context"
	"encoding/binary"
	"encoding/json"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// Serve is this node's side of a round that another node coordinates. It answers the requests on a stream of OpRound
// until that ends.
func (c *Part) Serve(ctx context.Context, in *transfer.Inbound) error {
	var first ask
	if err := in.Decode(&first); err != nil {
		return err
	}
	if first.Open == nil {
		return wire.Errorf(wire.BadRequest, "a round begins with its reader")
	}
	if first.Step == stepEnd {
		c.dropReaders(func(rd *reader) bool { return rd.id == first.Open.ID })
		return in.Accept(report{})
	}
	s, err := c.open(first.Open)
	if err != nil {
		return err
	}
	defer s.close()
	for f, more := in.First, true; more; f, more = in.Next() {
		if err := s.answer(ctx, in, &f); err != nil {
			in.Fail(&f, err)
			break
		}
	}
	return nil
}

func (s *session) answer(ctx context.Context, in *transfer.Inbound, f *wire.Frame) error {
	var a ask
	if err := json.Unmarshal(f.Body, &a); err != nil {
		return wire.Errorf(wire.BadRequest, "decode a step of a round: %v", err)
	}
	if a.Step != stepSend && a.Step != stepFlush {
		r, err := s.report(ctx, &a)
		if err != nil {
			return err
		}
		body, err := json.Marshal(r)
		if err != nil {
			return err
		}
		return in.OK(f, body)
	}
	pieces, err := s.send(ctx, &a)
	if err != nil {
		return err
	}
	var chunk []byte
	for i, p := range pieces {
		chunk = wire.AppendBytes(binary.AppendUvarint(chunk, uint64(p.slot)), p.items)
		if i+1 < len(pieces) && len(chunk)+len(pieces[i+1].items) > pieceBytes {
			if err := in.Chunk(0, 0, chunk); err != nil {
				return err
			}
			chunk = chunk[:0]
		}
	}
	return in.Chunk(0, wire.FlagLast, chunk)
}
