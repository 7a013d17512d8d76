package cache

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

func TestCache(t *testing.T) {
	testenv.Long(t)
	c := New(1<<20, false)
	defer c.Close()
	read := func(version uint64, i int) (hit bool) {
		k := NewKey(version, fmt.Append(nil, i))
		want := record.Append(nil, k.key, &vnodes.Record{Value: bytes.Repeat(k.key, i%100)})
		got := c.Get(k)
		if got == nil {
			c.Offer(k, want)
		} else if !bytes.Equal(got, want) {
			t.Fatalf("record %d is %q", i, got)
		}
		return got != nil
	}
	if got := [...]bool{read(1, 0), read(1, 0), read(2, 0)}; got != [...]bool{false, true, false} {
		t.Errorf("hits of two reads, and of another version: %v", got)
	}
	const reads = 20_000 // they fill the rings five times
	hits := 0
	for i := range reads {
		read(1, 100+i)
		read(1, 100+i)
		read(1, 100+i/2)
		if read(1, i%100) {
			hits++
		}
	}
	if hits < reads*9/10 {
		t.Errorf("%d of %d reads of hot records hit", hits, reads)
	}
	if got := [...]bool{read(4, 0), read(4, 0), read(4, 0)}; got != [...]bool{2: true} {
		t.Errorf("hits of three reads in a full cache: %v", got)
	}
	k := NewKey(3, []byte("updated"))
	if c.Update(k, []byte("absent")); c.Get(k) != nil {
		t.Error("an update has added a record")
	}
	for range 3 {
		c.Offer(k, []byte("first"))
	}
	for _, stored := range []string{"equal", "of another length"} {
		if c.Update(k, []byte(stored)); string(c.Get(k)) != stored {
			t.Errorf("updated to %q, it is %q", stored, c.Get(k))
		}
	}
	if c.Update(k, make([]byte, MaxEntry)); c.Get(k) != nil {
		t.Errorf("updated to a long record, it is %q", c.Get(k))
	}
}
