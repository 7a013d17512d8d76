package service

import (
	"bytes"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A fold is a coverage query that the toolkit answers itself, whatever the service: with
// the vnode's records as they are at one moment, so that a backup of them can be made. Its
// body is one of
//
//	'T' tree            in which leaves does this copy differ from a copy with that tree: one item
//	'R' leaves          the records in these leaves
//	'R' leaves | tree   the same, if in all others it equals a copy with that tree, at the same moment; else CONFLICT
//	'K' prefix          the records whose keys begin with it
//	'S' time u64        those stamped then or later, and maybe others; not of one moment, since a round follows it
//	'C' tree            one item: 'C' and the records written since this copy had that tree; empty if it does not know them
//
// Replicas' answers merge to the union of the leaves, or to the merged records. Answers to 'C' must be equal, or
// merge to the empty one: a write that only one copy has may be older than a tombstone of the other.
const (
	FoldDiffer  = 'T'
	FoldRecords = 'R'
	FoldPrefix  = 'K'
	FoldSince   = 'S'
	FoldRecent  = 'C'
)

// mergeFold merges what two copies have answered to a fold.
func (s *Service) mergeFold(body []byte, a, b *vnodes.Item) (merged vnodes.Item, err error) {
	defer func() {
		if why := recover(); why != nil {
			err = fmt.Errorf("%w: %v", ErrPanicked, why)
		}
	}()
	if len(body) > 0 && body[0] == FoldDiffer {
		x, okX := storage.ParseLeaves(a.Value)
		y, okY := storage.ParseLeaves(b.Value)
		if !okX || !okY {
			return merged, wire.ErrBody
		}
		x.Add(&y)
		return vnodes.Item{Key: a.Key, Value: x[:]}, nil
	}
	if len(body) > 0 && body[0] == FoldRecent {
		if !bytes.Equal(a.Value, b.Value) {
			return vnodes.Item{Key: a.Key}, nil
		}
		return *a, nil
	}
	r, err := s.mergeAnswers(a.Key, recordOfItem(a), recordOfItem(b))
	if err != nil {
		return merged, err
	}
	return vnodes.Item{Key: a.Key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value}, nil
}

// recordOfItem is the record that a fold has emitted as it, whose memory it shares.
func recordOfItem(it *vnodes.Item) vnodes.Record {
	r := vnodes.Record{Stamp: it.Stamp, Value: it.Value}
	if it.Deleted {
		r.Flags = vnodes.FlagTombstone
	}
	if len(r.Value) == 0 {
		r.Value = nil
	}
	return r
}
