package engine

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// storedHash is a bucket in which every key has this encoded hash.
type storedHash []byte

func (h storedHash) Get([]byte) (codec.Result, error) {
	return codec.Result{State: codec.Live, Hash: true, Value: h}, nil
}

func (storedHash) Now() time.Time { return time.UnixMilli(1) }

// numbered has n fields. The value of field i is i bytes long.
func numbered(n int) storedHash {
	var h codec.Hash
	for i := range n {
		h = append(h, codec.Field{Name: fmt.Append(nil, i), Value: []byte(strings.Repeat("v", i))})
	}
	return codec.AppendHash(nil, h)
}

func (h storedHash) run(commands ...string) (Result, error) {
	var p codec.Program
	for _, c := range commands {
		var step codec.Step
		for word := range strings.FieldsSeq(c) {
			step = append(step, []byte(word))
		}
		p.Steps = append(p.Steps, step)
	}
	return Run(h, &p)
}

// The answers are the same from the encoded hash, the decoded one and its index.
func TestHashReads(t *testing.T) {
	h := numbered(300)
	for before := range linearSearches + 2 {
		for _, write := range []string{"hlen k", "hdel k 5"} {
			res, err := h.run("hmget k"+strings.Repeat(" 1", before+1), write, "hmget k 0 127 128 299 300")
			if err != nil {
				t.Fatal(err)
			}
			got := res.Replies[2].Items
			for i, length := range []int{0, 127, 128, 299} {
				if got[i].Kind != codec.ReplyBulk || len(got[i].Bytes) != length || got[4].Kind != codec.ReplyNull {
					t.Errorf("after %d reads and %s: %+v for %d, and %+v for no field", before, write, got[i], length, got[4])
				}
			}
		}
	}
}

func TestHashReadDecodesNothing(t *testing.T) {
	allocs := func(h storedHash, command string) float64 {
		return testing.AllocsPerRun(10, func() { _, _ = h.run(command) })
	}
	small, large := numbered(2), numbered(1000)
	if a, b, decoded := allocs(small, "hstrlen k 1"), allocs(large, "hstrlen k 1"), allocs(large, "hset k 1 v"); b > a || decoded <= b {
		t.Errorf("%v allocations with 2 fields, %v with 1,000, and %v for a write", a, b, decoded)
	}
}

func TestTruncatedHash(t *testing.T) {
	whole, last := numbered(130), len(numbered(129))
	for n := last + 1; n < len(whole); n++ {
		if _, err := whole[:n].run("hget k 0"); !errors.Is(err, &wire.Error{Code: wire.Corrupt}) {
			t.Errorf("%d of %d bytes: %v", n, len(whole), err)
		}
	}
}
