package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/client/load"
)

// redis is a primary that holds records. If it has replicas, all servers sync every write.
// A single one is only read, and keeps no files.
func (b *bench) redis(ctx context.Context, replicas, records int) (*cluster, error) {
	return b.redisWith(ctx, replicas, records, replicas > 0)
}

// redisWith is redis, whose servers sync every write or keep no files.
func (b *bench) redisWith(ctx context.Context, replicas, records int, syncs bool) (*cluster, error) {
	if _, err := exec.LookPath("redis-server"); err != nil {
		return nil, fmt.Errorf("%w: redis-server is not installed", errSkipped)
	}
	return b.cluster(fmt.Sprintf("redis-%d-%d-%t", 1+replicas, records, syncs), records, valueSize, func(c *cluster) error {
		if err := startRedis(ctx, c, replicas, syncs); err != nil {
			return err
		}
		client := redis.NewClient(&redis.Options{Addr: c.addr, PoolSize: 512}) // a connection for each caller
		c.target, c.close = redisTarget(client), func() { _ = client.Close() }
		if err := until(ctx, "Redis has its replicas", func(ctx context.Context) bool {
			return strings.Count(client.Info(ctx, "replication").Val(), "state=online") == replicas
		}); err != nil {
			return err
		}
		err := c.preload(ctx, func(keys, values [][]byte) error {
			var pairs []any
			for i := range keys {
				pairs = append(pairs, keys[i], values[i])
			}
			return client.MSet(ctx, pairs...).Err()
		})
		if err != nil || replicas == 0 {
			return err
		}
		return c.target.Put(ctx, 0, load.Key(0), make([]byte, valueSize)) // waits for a replica to catch up
	})
}

func startRedis(ctx context.Context, c *cluster, replicas int, syncs bool) error {
	ports, err := freePorts(1 + replicas)
	if err != nil {
		return err
	}
	c.addr = at(ports[0])
	for i, port := range ports {
		command := []string{"redis-server", "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--save", ""}
		if syncs {
			command = append(command, "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0")
		}
		if i > 0 {
			command = append(command, "--replicaof", "127.0.0.1 "+strconv.Itoa(ports[0]))
		}
		if err := c.start(command...); err != nil {
			return err
		}
	}
	return until(ctx, "Redis listens", func(context.Context) bool {
		conn, err := net.Dial("tcp", c.addr)
		return err == nil && conn.Close() == nil
	})
}

// redisTarget sends SET and WAIT 1 in one round trip.
func redisTarget(c *redis.Client) load.Target {
	return load.Target{
		Get: func(ctx context.Context, _ int, key []byte) error { return c.Get(ctx, string(key)).Err() },
		Put: func(ctx context.Context, _ int, key, value []byte) error {
			p := c.Pipeline()
			p.Set(ctx, string(key), value, 0)
			wait := p.Do(ctx, "WAIT", 1, 5000)
			if _, err := p.Exec(ctx); err != nil {
				return err
			}
			if n, _ := wait.Int(); n < 1 {
				return errors.New("a put reached no replica")
			}
			return nil
		},
	}
}
