package kvcall

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// replica holds the value "old", notes the requests that it gets, and fails a take with takeErr.
type replica struct {
	asked   []string
	takeErr error
	last    codec.Command
}

var old = codec.Result{State: codec.Live, Stamp: wire.Stamp{Time: 7, ID: 1}, Value: []byte("old")}

func (r *replica) key(exact, single bool) *Key {
	query := func(codec.QueryOp) ([]byte, error) {
		r.asked = append(r.asked, "read")
		return codec.AppendResult(nil, &old), nil
	}
	return &Key{Exact: exact, Single: single, Query: query, Command: r.command}
}

func (r *replica) command(c *codec.Command) ([]byte, error) {
	names := map[codec.Op]string{codec.OpTake: "take", codec.OpDelete: "delete", codec.OpPutIf: "put-if", codec.OpExpire: "expire"}
	r.asked, r.last = append(r.asked, names[c.Op]), *c
	if c.Op == codec.OpTake {
		return codec.AppendResult(nil, &old), r.takeErr
	}
	return codec.AppendOutcome(nil, &codec.Outcome{Applied: c.Cond&codec.IfAbsent == 0, Old: old}), nil
}

func TestDelete(t *testing.T) {
	away, maybe := &wire.Error{Code: wire.Unavailable}, &wire.Error{Code: wire.Maybe}
	for _, c := range []struct {
		exact, single, all bool
		takeErr, wantErr   error
		want               string
	}{
		{exact: true, all: true, want: "[take]"},
		{exact: true, all: true, takeErr: away, wantErr: away, want: "[take]"},
		{single: true, all: true, want: "[take]"},
		{single: true, all: true, takeErr: away, want: "[take read delete]"},
		{single: true, all: true, takeErr: maybe, wantErr: maybe, want: "[take]"},
		{single: true, want: "[read delete]"},
		{all: true, want: "[read delete]"},
	} {
		r := &replica{takeErr: c.takeErr}
		got, err := r.key(c.exact, c.single).Delete(codec.Context{}, c.all)
		if fmt.Sprint(r.asked) != c.want || !errors.Is(err, c.wantErr) || err == nil && string(got.Value) != "old" {
			t.Errorf("%+v: asked %v, got %q, %v", c, r.asked, got.Value, err)
		}
		if r.last.Op == codec.OpDelete && r.last.Context != old.Context() {
			t.Errorf("%+v: deleted %v, not what was read", c, r.last.Context)
		}
	}
	r, seen := &replica{}, codec.Context{Base: wire.Stamp{Time: 3}}
	if _, err := r.key(false, false).Delete(seen, false); err != nil || r.last.Context != seen {
		t.Errorf("deleted %v, not what the caller has seen: %v", r.last.Context, err)
	}
}

func TestConditions(t *testing.T) {
	putIf := func(cond codec.Cond) func(*Key) (codec.Outcome, error) {
		return func(k *Key) (codec.Outcome, error) {
			return k.PutIf(&codec.Command{Op: codec.OpPutIf, Cond: cond, Expires: 9}, codec.QueryGet)
		}
	}
	expire := func(k *Key) (codec.Outcome, error) { return k.Expire(9) }
	for i, c := range []struct {
		exact bool
		run   func(*Key) (codec.Outcome, error)
		want  string
	}{
		{true, putIf(codec.IfAbsent), "[put-if] false old"},
		{false, putIf(codec.IfAbsent), "[read] false old"},
		{false, putIf(codec.IfExists), "[read put-if] true old"},
		{true, putIf(codec.KeepValue), "[read put-if] true old"},
		{true, expire, "[expire] true old"},
		{false, expire, "[read put-if] true old"},
	} {
		r := &replica{}
		out, err := c.run(r.key(c.exact, false))
		if got := fmt.Sprintf("%v %t %s", r.asked, out.Applied, out.Old.Value); got != c.want || err != nil {
			t.Errorf("case %d: %s, %v; want %s", i, got, err, c.want)
		}
	}
}

func TestClearer(t *testing.T) {
	var batches []int
	c := Clearer{Delete: func(keys [][]byte, each func(int, error)) {
		batches = append(batches, len(keys))
		for i, key := range keys {
			if key[0]%2 == 0 {
				each(i, nil)
			} else {
				each(i, fmt.Errorf("key %d", key[0]))
			}
		}
	}}
	key := []byte{0} // reused, as in a listing
	for range 300 {
		c.Add(key)
		key[0]++
	}
	c.Flush()
	if !slices.Equal(batches, []int{256, 44}) || c.Deleted != 150 || c.Failed != 150 || c.Err.Error() != "key 1" || len(c.Keys) != 100 || c.Keys[1][0] != 3 {
		t.Errorf("batches %v, %+v", batches, c)
	}
}
