package fakenode

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// Backup describes State.Ring, with the service kv.
func (n *Node) Backup(context.Context) (admin.BackupView, error) {
	s := n.current()
	return admin.BackupView{
		ClusterID: s.Ring.ClusterID, Epoch: s.Ring.Epoch, Partitions: s.Ring.Partitions, Replicas: s.Ring.Replicas,
		Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Version: "0.1.0",
		Services: []admin.BackupService{{Name: "kv", Replicas: s.Ring.Replicas}}, Buckets: map[string]wire.BucketProps{},
	}, s.Err
}

func (s *State) checkPartition(p int) error {
	if p >= s.Ring.Partitions {
		return wire.Errorf(wire.NotFound, "there is no partition %d", p)
	}
	return s.Err
}

// Fold emits State.Keys. If known is "break", it fails before the last.
func (n *Node) Fold(_ context.Context, service string, p int, known []byte, begin func([]byte) error, emit func(*wire.Item) error) error {
	s := n.current()
	if err := s.checkPartition(p); err != nil {
		return err
	}
	if slices.Contains(s.Unreadable, p) {
		return wire.Errorf(wire.Unavailable, "partition %d of service %s: too few of its replicas can be read", p, service)
	}
	if err := begin(make([]byte, 128)); err != nil { // a bit for each leaf of the hash tree
		return err
	}
	for i, key := range s.Keys {
		if i == len(s.Keys)-1 && string(known) == "break" {
			return wire.Errorf(wire.Unavailable, "a replica died")
		}
		if err := emit(&wire.Item{Key: []byte(key), Stamp: wire.Stamp{Time: 7}, Value: []byte("v")}); err != nil {
			return err
		}
	}
	return nil
}

// Export emits a line for each of State.Keys. For the bucket "break", it fails after them.
func (n *Node) Export(_ context.Context, p int, bucket string, emit func([]byte) error) error {
	s := n.current()
	if err := s.checkPartition(p); err != nil {
		return err
	}
	for _, key := range s.Keys {
		if err := emit(fmt.Appendf(nil, "{\"key\":%q}\n", key)); err != nil {
			return err
		}
		if err := emit(nil); err != nil { // as for a record of another bucket
			return err
		}
	}
	if bucket == "break" {
		return wire.Errorf(wire.Unavailable, "a replica died")
	}
	return nil
}

// Restore counts the records.
func (n *Node) Restore(_ context.Context, _ string, _, _ int, next func() (wire.Item, error)) (admin.Restored, error) {
	var done admin.Restored
	for {
		switch _, err := next(); err {
		case nil:
			done.Records++
		case io.EOF:
			return done, n.current().Err
		default:
			return done, err
		}
	}
}
