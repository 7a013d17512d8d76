package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// tappedConn lets a test see what a client is about to send, and break the connection instead of a reply.
type tappedConn struct {
	net.Conn
	sending func([]byte)
	lose    *atomic.Bool // the next reply
}

func (c tappedConn) Write(b []byte) (int, error) {
	c.sending(b)
	return c.Conn.Write(b)
}

func (c tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && c.lose.Swap(false) {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return n, err
}

func tappedClient(c *cluster, sending func([]byte)) (_ *client.Client, lose *atomic.Bool) {
	lose = new(atomic.Bool)
	return c.Client(client.Config{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := c.Dial(ctx, "tcp", addr)
		return tappedConn{conn, sending, lose}, err
	}}), lose
}

func TestClientInExactBuckets(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]func(*testing.T, *client.Client){
		"transfers": testTransfers, "conflicts": testConflicts, "locks": testLocks, "conditions": testConditions,
	} {
		subStory(t, name, 3, node.Config{}, func(t *testing.T, c *cluster) { story(t, c.Client(client.Config{})) })
	}
	subStory(t, "abandoned locks", 3, node.Config{}, testAbandonedLocks)
	subStory(t, "lost replies", 3, node.Config{}, func(t *testing.T, c *cluster) {
		cl, lose := tappedClient(c, func([]byte) {})
		for i := range int64(10) {
			lose.Store(i%2 == 1)
			if sum, err := cl.Increment(t.Context(), "lost", []byte("k"), 1, client.WriteOptions{}); sum != i+1 {
				t.Fatalf("increment %d: %d, %v", i+1, sum, err)
			}
		}
	})
	subStory(t, "hash", 3, node.Config{}, func(t *testing.T, c *cluster) {
		c.RESP(c.Node(0)).Want("1", "hset", "k", "f", "v")
		obj, err := c.Client(client.Config{}).Get(t.Context(), "default", []byte("k"), client.ReadOptions{})
		if string(obj.Fields["f"]) != "v" || string(obj.Value) != `{"f":"v"}` {
			t.Errorf("%+v, %v", obj, err)
		}
	})
}

func testConditions(t *testing.T, c *client.Client) {
	ctx, key := t.Context(), []byte("k")
	noError(t, c.Put(ctx, "if", key, key, client.WriteOptions{IfAbsent: true}))
	wantErr(t, c.Put(ctx, "if", key, key, client.WriteOptions{IfAbsent: true}), client.ErrUnmet)
	_, err := c.Increment(ctx, "if", key, 1, client.WriteOptions{})
	wantErr(t, err, client.ErrBadRequest)
	old, _ := c.Get(ctx, "if", key, client.ReadOptions{})
	unchanged := client.WriteOptions{IfUnchanged: true, Context: old.Context}
	noError(t, c.Put(ctx, "if", key, key, unchanged))
	now, err := c.Delete(ctx, "if", key, unchanged)
	wantErr(t, err, client.ErrUnmet)
	_, err = c.Delete(ctx, "if", key, client.WriteOptions{IfUnchanged: true, Context: now.Context})
	noError(t, err)
	_, err = c.Delete(ctx, "if", key, client.WriteOptions{})
	wantErr(t, err, client.ErrNotFound)
}

// testTransfers moves amounts between accounts. Every audit must find a total of zero.
func testTransfers(t *testing.T, c *client.Client) {
	const accounts = 6
	balance := func(tx *client.Tx, i int) int {
		value, _ := tx.Get("accounts", fmt.Append(nil, i))
		n, _ := strconv.Atoi(string(value))
		return n
	}
	transfer := func(tx *client.Tx) error {
		for _, amount := range []int{-3, 1, 2} {
			i := testenv.Below(t, accounts)
			tx.Put("accounts", fmt.Append(nil, i), fmt.Append(nil, balance(tx, i)+amount))
		}
		return nil
	}
	audit := func(tx *client.Tx) error {
		total := 0
		for i := range accounts {
			total += balance(tx, i)
		}
		if total != 0 {
			return fmt.Errorf("the total is %d", total)
		}
		return nil
	}
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			for range 15 {
				if err := errors.Join(c.Transact(t.Context(), transfer), c.Transact(t.Context(), audit)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	workers.Wait()
}

func testConflicts(t *testing.T, c *client.Client) {
	ctx, key, runs := t.Context(), []byte("k"), 0
	wantErr(t, c.Transact(ctx, func(tx *client.Tx) error {
		tx.Get("watched", key)
		if runs++; runs == 1 {
			c.Put(ctx, "watched", key, nil, client.WriteOptions{})
			c.Delete(ctx, "watched", key, client.WriteOptions{})
		}
		tx.Put("written", key, fmt.Append(nil, runs))
		return nil
	}), nil)
	cancelled := errors.New("cancelled")
	wantErr(t, c.Transact(ctx, func(tx *client.Tx) error {
		tx.Delete("written", key)
		return cancelled
	}), cancelled)
	wantErr(t, c.Transact(ctx, func(tx *client.Tx) error {
		tx.Delete("written", key)
		tx.Put("large", []byte("{a}1"), make([]byte, 5<<20))
		tx.Put("large", []byte("{a}2"), make([]byte, 5<<20))
		return nil
	}), client.ErrTooLarge)
	if obj, err := c.Get(ctx, "written", key, client.ReadOptions{}); string(obj.Value) != "2" {
		t.Errorf("%q, %v; want the write of the second run, after the key came and went", obj.Value, err)
	}
}

func testLocks(t *testing.T, c *client.Client) {
	ctx, key := t.Context(), []byte("k")
	expired, err := c.Lock(ctx, "locks", key, 300*time.Millisecond)
	noError(t, err)
	var fence, holders atomic.Int64
	fence.Store(int64(expired.Fence()))
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			l, err := c.Lock(ctx, "locks", key, time.Hour)
			if err != nil {
				t.Error(err)
				return
			}
			if holders.Add(1) != 1 || fence.Swap(int64(l.Fence())) >= int64(l.Fence()) {
				t.Error("two holders, or a fencing number that did not rise")
			}
			if !errors.Is(expired.Refresh(ctx), client.ErrUnmet) || !errors.Is(expired.Unlock(ctx), client.ErrUnmet) {
				t.Error("an expired lock still works")
			}
			holders.Add(-1)
			if err := errors.Join(l.Refresh(ctx), l.Unlock(ctx)); err != nil {
				t.Error(err)
			}
		})
	}
	workers.Wait()
}

// The caller gives up during each request of an attempt: the read, the write, and the read of the fence.
func testAbandonedLocks(t *testing.T, c *cluster) {
	for request := range int32(3) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		key, sent := fmt.Append(nil, "abandoned", request), new(atomic.Int32)
		cl, _ := tappedClient(c, func(b []byte) {
			if bytes.Contains(b, key) && sent.Add(1) == request+1 {
				cancel()
			}
		})
		_, err := cl.Lock(ctx, "locks", key, time.Hour)
		wantErr(t, err, context.Canceled)
		next, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = cl.Lock(next, "locks", key, time.Hour)
		noError(t, err)
	}
}
