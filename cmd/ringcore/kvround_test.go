package main

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// storeAll fills n1 with keys and values of every byte, and of every size up to the limits.
func storeAll(t *testing.T, n1 *process, seed uint64) (keys int) {
	t.Helper()
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{n1.addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close() //nolint:errcheck // every put was answered
	r := rand.New(rand.NewPCG(seed, 2))
	bytesOf := func(n int) []byte {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		return b
	}
	put := func(bucket string, key, value []byte, o client.WriteOptions) {
		t.Helper()
		if err := c.Put(t.Context(), bucket, key, value, o); err != nil {
			t.Fatalf("put %d bytes under a key of %d: %v", len(value), len(key), err)
		}
		keys++
	}
	for b := range 256 {
		put("bytes", []byte{byte(b)}, []byte{byte(b)}, client.WriteOptions{})
	}
	later := client.WriteOptions{Expires: time.Now().Add(time.Hour)}
	for size := 1; size <= codec.MaxKey; size *= 4 {
		put(string(bytesOf(1+r.IntN(codec.MaxBucket))), bytesOf(size), bytesOf(r.IntN(1000)), later)
	}
	put(string(bytesOf(codec.MaxBucket)), bytesOf(codec.MaxKey), nil, client.WriteOptions{})
	put("large", []byte("zeros"), make([]byte, codec.MaxValue), client.WriteOptions{})
	put("large", []byte("any"), bytesOf(codec.MaxValue), later)
	put("siblings", []byte("k"), []byte("one"), client.WriteOptions{})
	put("siblings", []byte("k"), bytesOf(300_000), later)
	return keys - 1
}

// exportedLines are all that n1 holds, in order.
func exportedLines(t *testing.T, n1 *process) []string {
	t.Helper()
	out, errOut, code := n1.ringcoreIn("", "kv", "export", "--all")
	if code != 0 {
		t.Fatal(errOut)
	}
	lines := strings.SplitAfter(out, "\n")
	slices.Sort(lines)
	return lines[1:] // behind the last line end is nothing
}

// Whatever the store can hold comes back from an export into a cluster that was empty.
func TestExportBringsBackAll(t *testing.T) {
	testenv.SlowUnderRace(t)
	n1 := startProcess(t, "n1", "--storage", "memory", "--partitions", "8")
	m1 := startProcess(t, "m1", "--storage", "memory", "--partitions", "16")
	for _, p := range []*process{n1, m1} {
		p.ok("bucket", "set", "siblings", "siblings=true")
	}
	keys := storeAll(t, n1, 1)
	before := exportedLines(t, n1)
	if len(before) != keys {
		t.Errorf("%d lines of %d keys", len(before), keys)
	}
	if _, errOut, code := m1.ringcoreIn(strings.Join(before, ""), "kv", "import"); code != 0 {
		t.Fatalf("exit %d, %.500s", code, errOut)
	}
	after := exportedLines(t, m1)
	for i := range min(len(before), len(after)) {
		if before[i] != after[i] {
			t.Fatalf("%.200q\ncame back as %.200q", before[i], after[i])
		}
	}
	if len(after) != len(before) {
		t.Errorf("%d lines came back as %d", len(before), len(after))
	}
}
