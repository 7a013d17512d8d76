package service

import (
	"bytes"
	"fmt"

	"github.com/ringcore/ringcore/vnodes"
)

// Listings, backups and read repair merge the answers of replicas that differ, outside any vnode. A merge that hangs
// must not hold them for ever.

// MergeMayHang reports whether the service has a Merge, and has not promised that it is quick.
func (s *Service) MergeMayHang() bool { return s.Merger != nil && s.Prompt == nil }

// mergeAnswers is Merge for the records that two replicas have answered.
func (s *Service) mergeAnswers(key []byte, a, b vnodes.Record) (vnodes.Record, error) {
	if s.Contain == nil {
		return s.Merge(key, a, b), nil
	}
	ownKey := bytes.Clone(key)
	first := vnodes.Record{Stamp: a.Stamp, Flags: a.Flags, Value: bytes.Clone(a.Value)}
	second := vnodes.Record{Stamp: b.Stamp, Flags: b.Flags, Value: bytes.Clone(b.Value)}
	return contained(s, "Merge", key, func() (vnodes.Record, error) { return s.Merge(ownKey, first, second), nil })
}

// containItems is the service's merge of two coverage items, if that may hang.
func (s *Service) containItems(req []byte, a, b *vnodes.Item) (vnodes.Item, error) {
	ownReq := bytes.Clone(req)
	first := cloneItem(*a)
	second := cloneItem(*b)
	return contained(s, "MergeItems", a.Key, func() (vnodes.Item, error) {
		merged, err := s.items.MergeItems(ownReq, first, second)
		return merged, UserError(err)
	})
}

func cloneItem(it vnodes.Item) vnodes.Item {
	it.Key = bytes.Clone(it.Key)
	it.Value = bytes.Clone(it.Value)
	return it
}

// contained runs merge by s.Contain. It may go on after an error, so it must use no memory of the caller.
func contained[T any](s *Service, hook string, key []byte, merge func() (T, error)) (T, error) {
	var merged T
	err := s.Contain(hook, key, func() (err error) {
		defer func() {
			if why := recover(); why != nil {
				err = fmt.Errorf("%w: %v", ErrPanicked, why)
			}
		}()
		merged, err = merge()
		return err
	})
	if err != nil {
		var none T // an abandoned merge may still write to merged
		return none, err
	}
	return merged, nil
}
