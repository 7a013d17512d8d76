package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/client"
)

const (
	exactBucket = "default"
	exactTTL    = 50 * time.Minute // longer than a history, shorter than the error of a wrong clock
)

// exactClient runs operations by one protocol.
type exactClient interface {
	do(ctx context.Context, keys []string, op exactOp) (triple, error)
	// classify names an error, and reports whether the documentation allows that the write has run.
	classify(err error) (name string, maybe bool)
}

// storedNumber parses a value. Garbage becomes a number that no history explains.
func storedNumber(value string) int64 {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil && value != "" {
		return 1 << 62
	}
	return n
}

// unless returns err, or nil if it is the expected one.
func unless(expected, err error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

type exactGoClient struct{ *client.Client }

func (c exactGoClient) do(ctx context.Context, keys []string, op exactOp) (result triple, err error) {
	if len(keys) > 1 {
		return c.transact(ctx, keys, op)
	}
	var obj client.Object
	switch key := []byte(keys[0]); op.verb {
	case "add":
		result[0], err = c.Increment(ctx, exactBucket, key, op.n, client.WriteOptions{})
		return result, err
	case "swap":
		if err = c.swap(ctx, key, op); err == nil {
			result[0] = 1
		}
		return result, unless(client.ErrUnmet, unless(client.ErrNotFound, err))
	case "set":
		err = c.Put(ctx, exactBucket, key, fmt.Append(nil, op.n), client.WriteOptions{})
	case "take":
		obj, err = c.Delete(ctx, exactBucket, key, client.WriteOptions{})
	case "read":
		obj, err = c.Get(ctx, exactBucket, key, client.ReadOptions{})
	}
	return triple{storedNumber(string(obj.Value))}, unless(client.ErrNotFound, err)
}

// swap relies on values being unique: a key that was written no longer has op.old.
func (c exactGoClient) swap(ctx context.Context, key []byte, op exactOp) error {
	if op.old == 0 {
		return c.Put(ctx, exactBucket, key, fmt.Append(nil, op.n), client.WriteOptions{IfAbsent: true, Expires: time.Now().Add(exactTTL)})
	}
	obj, err := c.Get(ctx, exactBucket, key, client.ReadOptions{})
	switch o := (client.WriteOptions{IfUnchanged: true, Context: obj.Context}); {
	case unless(client.ErrNotFound, err) != nil:
	case storedNumber(string(obj.Value)) != op.old:
		err = client.ErrUnmet
	case op.n == 0:
		_, err = c.Delete(ctx, exactBucket, key, o)
	default:
		err = c.Put(ctx, exactBucket, key, fmt.Append(nil, op.n), o)
	}
	return err
}

func (c exactGoClient) transact(ctx context.Context, keys []string, op exactOp) (result triple, err error) {
	if op.verb == "transfer" {
		keys = []string{keys[op.from], keys[op.to]}
	}
	err = c.Transact(ctx, func(tx *client.Tx) error {
		for i, key := range keys {
			value, err := tx.Get(exactBucket, []byte(key))
			if unless(client.ErrNotFound, err) != nil {
				return err
			}
			if result[i] = storedNumber(string(value)); op.verb == "transfer" {
				result[i] += triple{-op.n, op.n}[i]
				tx.Put(exactBucket, []byte(key), fmt.Append(nil, result[i]))
			}
		}
		return nil
	})
	return result, err
}

func (exactGoClient) classify(err error) (string, bool) {
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		return "other", false
	}
	return e.Code.String(), errors.Is(err, client.ErrMaybe) || errors.Is(err, client.ErrQuorum) || errors.Is(err, client.ErrDeadline)
}

type exactRESPClient struct{ *goredis.Client }

const swapScript = `
if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
if ARGV[2] == '0' then redis.call('del', KEYS[1]) else redis.call('set', KEYS[1], ARGV[2]) end
return 1`

func (c exactRESPClient) do(ctx context.Context, keys []string, op exactOp) (result triple, err error) {
	if len(keys) > 1 {
		return c.transact(ctx, keys, op)
	}
	switch key := keys[0]; {
	case op.verb == "read":
		result[0], err = c.pipelined(ctx, "get", key).Int64()
	case op.verb == "add":
		result[0], err = c.pipelined(ctx, "incrby", key, op.n).Int64()
	case op.verb == "set":
		err = c.pipelined(ctx, "set", key, op.n).Err()
	case op.verb == "take":
		result[0], err = c.GetDel(ctx, key).Int64()
	case op.old != 0:
		result[0], err = c.Eval(ctx, swapScript, keys, op.old, op.n).Int64()
	default:
		if err = c.Do(ctx, "set", key, op.n, "nx", "px", exactTTL.Milliseconds()).Err(); err == nil {
			result[0] = 1
		}
	}
	return result, unless(goredis.Nil, err)
}

// pipelined runs a command. Half the time the same one follows on another key of the partition, so that
// the node batches them.
func (c exactRESPClient) pipelined(ctx context.Context, name, key string, args ...any) *goredis.Cmd {
	p := c.Pipeline()
	cmd := p.Do(ctx, append([]any{name, key}, args...)...)
	if rand.IntN(2) == 0 {
		p.Do(ctx, append([]any{name, "{" + key + "}"}, args...)...)
	}
	if _, err := p.Exec(ctx); cmd.Err() == nil && cmd.Val() == nil {
		cmd.SetErr(err)
	}
	return cmd
}

func (c exactRESPClient) transact(ctx context.Context, keys []string, op exactOp) (result triple, err error) {
	tx := c.TxPipeline()
	if op.verb == "transfer" {
		from, to := tx.DecrBy(ctx, keys[op.from], op.n), tx.IncrBy(ctx, keys[op.to], op.n)
		_, err = tx.Exec(ctx)
		return triple{from.Val(), to.Val()}, err
	}
	all := tx.MGet(ctx, keys...)
	_, err = tx.Exec(ctx)
	for i, value := range all.Val() {
		text, _ := value.(string)
		result[i] = storedNumber(text)
	}
	return result, err
}

func (exactRESPClient) classify(err error) (string, bool) {
	if reply, ok := errors.AsType[goredis.Error](err); ok {
		word, _, _ := strings.Cut(reply.Error(), " ")
		return word, word == "MAYBE"
	}
	e, ok := errors.AsType[*net.OpError](err)
	return "connection", !ok || e.Op != "dial"
}
