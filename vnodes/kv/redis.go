package kv

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
	"github.com/ringcore/ringcore/vnodes/kv/internal/resp"
)

// RESPConfig configures a RESP server. The zero value is valid.
type RESPConfig struct {
	Version string             // of Ringcore, in INFO and HELLO
	Info    func() []InfoField // what the node tells about itself in INFO; nothing if nil
	Logger  *slog.Logger       // slog.Default() if nil
	Clients int                // connections at once; if 0, what open files and memory allow, up to 10000
	Budget  *memory.Budget     // of requests and replies, set by a node; no limit if nil
	Auth    *auth.Guard        // checks clients, set by a node; everything is allowed if nil
	Off     fastpath.Off       // set by tests
	now     func() time.Time   // time.Now if nil

	stallTimeout time.Duration // set by tests
}

// InfoField is a line of INFO: a Name and a Value. See [resp.InfoField].
type InfoField = resp.InfoField

// ServeRESP serves the Redis protocol on ln until ctx ends. It then closes ln, answers the pending
// commands and waits for all connections to end. It returns an error only if ln fails.
func ServeRESP(ctx context.Context, ln net.Listener, kv *KV, cfg RESPConfig) error {
	return resp.Serve(ctx, ln, kv.call, redisStore{kv}, resp.Config{
		Version: cfg.Version, Info: cfg.Info, Logger: cfg.Logger, Clients: cfg.Clients, Budget: cfg.Budget, Auth: cfg.Auth,
		Off: cfg.Off, Now: cfg.now, StallTimeout: cfg.stallTimeout,
	})
}

// redisStore is a KV with the default options, for the Redis server.
type redisStore struct{ k *KV }

func (s redisStore) Replace(ctx context.Context, bucket string, key, value []byte, expires time.Time) error {
	return s.k.Replace(ctx, bucket, key, value, Options{Expires: expires})
}

func (s redisStore) Keys(ctx context.Context, bucket string, emit func(key []byte) error) error {
	cover, err := s.k.Keys(ctx, bucket, Options{}, func(e *Entry) error { return emit(e.Key) })
	return whole(&cover, err)
}

func (s redisStore) Scan(ctx context.Context, bucket string, cursor uint64, count int) ([][]byte, uint64, error) {
	return s.k.Scan(ctx, bucket, cursor, count, Options{})
}

func (s redisStore) RandomCursor() uint64 {
	r := s.k.cluster.Ring()
	return scanCursor{position: rand.N(scanEnd), exp: partitionExp(r.Q()), resizes: len(r.Policy.Resizes)}.encode()
}

func (s redisStore) Clear(ctx context.Context, bucket string) error {
	res, err := s.k.Clear(ctx, bucket, Options{})
	if err == nil && !res.Complete {
		err = wire.Errorf(wire.Unavailable, "%d keys deleted; %d keys could not be, and %d partitions not be reached: %v",
			res.Deleted, res.Failed, len(res.Missing), res.Missing)
	}
	return err
}

func (s redisStore) Sizes(ctx context.Context) (map[string]resp.Size, error) {
	all, cover, err := s.k.Usage(ctx, Options{})
	sizes := make(map[string]resp.Size)
	for bucket, u := range all {
		sizes[bucket] = resp.Size{Keys: u.Keys, Expiring: u.Expiring}
	}
	return sizes, whole(&cover, err)
}

func (s redisStore) Watch(ctx context.Context, bucket string) (*feed.Watcher, error) {
	return s.k.Watch(ctx, bucket, nil, "")
}
