//go:build raft

package main

import (
	"bytes"
	"context"
	"encoding/gob"
	"hash/crc32"
	"io"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/ringcore/ringcore/client/load"
)

// Node i leads shard i+1, and clients send to the leader. More shards would make smaller batches.
const dragonboatShards = 3

// A request is one of these bytes, the key's length in a byte, the key, and a put's value.
const (
	opPut = 'p'
	opGet = 'g'
)

func encodeRequest(op byte, key, value []byte) []byte {
	b := append(make([]byte, 0, 2+len(key)+len(value)), op, byte(len(key)))
	return append(append(b, key...), value...)
}

func decodeRequest(b []byte) (op byte, key, value []byte) {
	end := 2 + int(b[1])
	return b[0], b[2:end], b[end:]
}

func shardOf(key []byte) uint64 { return uint64(crc32.ChecksumIEEE(key)%dragonboatShards) + 1 }

func init() { peers["dragonboat"] = peer{serveDragonboat, connectDragonboat} }

func serveDragonboat(ctx context.Context, n *node) error {
	// The log always syncs. With one worker and one log, all shards share each fsync.
	expert := config.GetDefaultExpertConfig()
	expert.Engine.ExecShards, expert.LogDB.Shards = 1, 1
	host, err := dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: n.dir, RaftAddress: at(n.port(0, n.number)), RTTMillisecond: 100, Expert: expert,
	})
	if err != nil {
		return err
	}
	defer host.Close()
	if err := startShards(ctx, host, n); err != nil {
		return err
	}
	return serveRPC(ctx, at(n.port(1, n.number)), func(request []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second) // dragonboat requires a deadline
		defer cancel()
		op, key, _ := decodeRequest(request)
		if op == opPut {
			_, err := host.SyncPropose(ctx, host.GetNoOPSession(shardOf(key)), request)
			return nil, err
		}
		found, err := host.SyncRead(ctx, shardOf(key), key)
		value, _ := found.([]byte)
		return value, err
	})
}

// startShards starts a replica of every shard, and waits until this node leads its own.
func startShards(ctx context.Context, host *dragonboat.NodeHost, n *node) error {
	self := uint64(n.number + 1)
	members := map[uint64]dragonboat.Target{1: at(n.port(0, 0)), 2: at(n.port(0, 1)), 3: at(n.port(0, 2))}
	create := func(_, _ uint64) statemachine.IStateMachine { return mapMachine{} }
	for shard := range uint64(dragonboatShards) {
		cfg := config.Config{ShardID: shard + 1, ReplicaID: self, ElectionRTT: 20, HeartbeatRTT: 1, CheckQuorum: true}
		if err := host.StartReplica(members, false, create, cfg); err != nil {
			return err
		}
	}
	return until(ctx, "dragonboat has its leaders", func(context.Context) bool {
		leader, _, known, _ := host.GetLeaderID(self)
		if known && leader != self {
			_ = host.RequestLeaderTransfer(self, self) // repeated until it has worked
		}
		return known && leader == self
	})
}

// mapMachine keeps a shard's records in memory. Only the log is written: no snapshots are scheduled.
type mapMachine map[string][]byte

func (m mapMachine) Update(e statemachine.Entry) (statemachine.Result, error) {
	_, key, value := decodeRequest(e.Cmd)
	m[string(key)] = bytes.Clone(value)
	return statemachine.Result{}, nil
}

func (m mapMachine) Lookup(key any) (any, error) {
	value, ok := m[string(key.([]byte))]
	if !ok {
		return nil, errMissing
	}
	return value, nil
}

func (m mapMachine) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return gob.NewEncoder(w).Encode(m)
}

func (m mapMachine) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	clear(m)
	return gob.NewDecoder(r).Decode(&m)
}

func (mapMachine) Close() error { return nil }

func connectDragonboat(ctx context.Context, c *cluster, ports []int) error {
	var clients []*rpcClient
	c.close = func() {
		for _, client := range clients {
			client.close()
		}
	}
	for _, port := range ports[3:] {
		client, err := dialRPC(at(port))
		if err != nil {
			return err
		}
		clients = append(clients, client)
	}
	call := func(ctx context.Context, op byte, key, value []byte) error {
		_, err := clients[shardOf(key)-1].call(ctx, encodeRequest(op, key, value))
		return err
	}
	c.target = load.Target{
		Put: func(ctx context.Context, _ int, key, value []byte) error { return call(ctx, opPut, key, value) },
		Get: func(ctx context.Context, _ int, key []byte) error { return call(ctx, opGet, key, nil) },
	}
	return nil
}
