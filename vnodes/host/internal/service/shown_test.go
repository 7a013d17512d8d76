package service

import (
	"testing"

	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/vnodes"
)

// byID takes two versions with one ID for the same write.
type byID struct{}

func (byID) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	if have.Stamp.ID == incoming.Stamp.ID {
		return have
	}
	return have.Newer(incoming)
}

func TestMergeTellsWritesOfANamedBucketApart(t *testing.T) {
	mark := statebucket.Mark{Bucket: statebucket.IDOf("acme")}
	first := vnodes.Record{Stamp: mark.Into(vnodes.Stamp{Time: 1, ID: 1})}
	second := vnodes.Record{Stamp: mark.Into(vnodes.Stamp{Time: 2, ID: 2})}
	s := &Service{Merger: byID{}}
	if got := s.Merge(nil, first, second); got.Stamp != second.Stamp {
		t.Errorf("the merged record is stored under %v, want %v", got.Stamp, second.Stamp)
	}
}

// laterTime makes the stamp of its result from parts of both.
type laterTime struct{}

func (laterTime) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	have.Stamp.Time = max(have.Stamp.Time, incoming.Stamp.Time)
	return have
}

func TestMergeThatEditsTheStampKeepsTheBucket(t *testing.T) {
	mark := statebucket.Mark{Bucket: statebucket.IDOf("acme")}
	first := vnodes.Record{Stamp: mark.Into(vnodes.Stamp{Time: 1})}
	second := vnodes.Record{Stamp: mark.Into(vnodes.Stamp{Time: 2})}
	s := &Service{Merger: laterTime{}}
	if got := s.Merge(nil, first, second); got.Stamp != second.Stamp {
		t.Errorf("the merged record is stored under %v, want %v", got.Stamp, second.Stamp)
	}
}
