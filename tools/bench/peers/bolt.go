package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/ringcore/ringcore/client/load"
)

// boltServer is a process that reads a bbolt file under a memory limit.
type boltServer struct {
	*cluster
	rpc   *rpcClient
	limit int64
}

// boltLoad asks the server to run a load itself. Any other request is a key.
type boltLoad struct {
	Callers, Keys int
	Zipf          float64
	Duration      time.Duration
}

func (b *bench) bolt(ctx context.Context) (*boltServer, error) {
	size, err := writeBolt(filepath.Join(b.work, "bbolt", "n1", "data"), b.records)
	if err != nil {
		return nil, err
	}
	s := &boltServer{limit: size / 4}
	prefix, err := b.memoryGroup(s.limit)
	if err != nil {
		return nil, err
	}
	s.cluster, err = b.cluster("bbolt", b.records, valueSize, func(c *cluster) error {
		ports, err := freePorts(1)
		if err := errors.Join(err, evict(c.dir)); err != nil {
			return err
		}
		if err := c.startPeer(ctx, prefix, "bbolt", 1, ports); err != nil {
			return err
		}
		if s.rpc, err = dialRPC(at(ports[0])); err != nil {
			return err
		}
		c.close = s.rpc.close
		c.target.Get = func(ctx context.Context, _ int, key []byte) error {
			_, err := s.rpc.call(ctx, key)
			return err
		}
		return nil
	})
	return s, err
}

// embedded is a load whose callers are in the server's process.
func (s *boltServer) embedded(l load.Load) side {
	return side{s.cluster, func(ctx context.Context, d time.Duration) (r sample, err error) {
		request, err := json.Marshal(boltLoad{l.Callers, s.records, l.Zipf, d})
		if err != nil {
			return r, err
		}
		reply, err := s.rpc.call(ctx, request)
		if err == nil {
			_, err = fmt.Sscan(string(reply), &r.ops, &r.elapsed)
		}
		return r, err
	}}
}

// writeBolt creates the densest file that bbolt can: keys arrive in order, and pages are full.
func writeBolt(path string, records int) (size int64, err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return 0, err
	}
	db, err := bbolt.Open(path, 0o644, &bbolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		return 0, err
	}
	defer func() { _ = db.Close() }()
	value := make([]byte, valueSize)
	rand.Read(value)
	for batch := range slices.Chunk(inKeyOrder(records), 10_000) {
		if err := db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists([]byte(bucket))
			for i := 0; err == nil && i < len(batch); i++ {
				b.FillPercent = 1
				err = b.Put(load.Key(batch[i]), value)
			}
			return err
		}); err != nil {
			return 0, err
		}
	}
	err = db.View(func(tx *bbolt.Tx) error { size = tx.Size(); return nil })
	return size, err
}

func serveBolt(ctx context.Context, n *node) error {
	db, err := bbolt.Open(n.dir, 0, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	get := func(key []byte) (value []byte, err error) {
		err = db.View(func(tx *bbolt.Tx) error {
			value = bytes.Clone(tx.Bucket([]byte(bucket)).Get(key))
			if value == nil {
				return errMissing
			}
			return nil
		})
		return value, err
	}
	target := load.Target{Get: func(_ context.Context, _ int, key []byte) error {
		_, err := get(key)
		return err
	}}
	return serveRPC(ctx, at(n.ports[0]), func(request []byte) ([]byte, error) {
		if !bytes.HasPrefix(request, []byte("{")) {
			return get(request)
		}
		var l boltLoad
		if err := json.Unmarshal(request, &l); err != nil {
			return nil, err
		}
		s, err := runLoad(ctx, load.Load{Target: target, Op: "get", Callers: l.Callers, Keys: l.Keys, Zipf: l.Zipf}, l.Duration)
		return fmt.Append(nil, s.ops, int64(s.elapsed)), err
	})
}
