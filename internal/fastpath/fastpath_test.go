package fastpath_test

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestNames(t *testing.T) {
	sets, drawn, r := append(fastpath.All.Each(), 0, fastpath.All), fastpath.Off(0), rand.New(rand.NewPCG(1, 2))
	for range 50 {
		o := fastpath.Random(r)
		sets, drawn = append(sets, o), drawn|o
	}
	if drawn != fastpath.All {
		t.Errorf("Random never turns off %v", fastpath.All&^drawn)
	}
	for _, o := range sets {
		if got, err := fastpath.Parse(o.String()); got != o || err != nil {
			t.Errorf("Parse(%q) = %b, %v; want %b", o, got, err, o)
		}
	}
	if got := (fastpath.Cork | fastpath.Leases | fastpath.Hedges).String(); got != "cork,leases,hedges" {
		t.Errorf("the names are not in the order of the constants: %s", got)
	}
	if _, err := fastpath.Parse("cork,warp"); err == nil || !strings.Contains(err.Error(), `"warp"`) {
		t.Errorf("an unknown name: %v", err)
	}
}

func TestSwitchesChangeNoAnswer(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	want := answers(t, 0)
	for _, off := range append(fastpath.All.Each(), fastpath.All) {
		t.Run(off.String(), func(t *testing.T) {
			t.Parallel()
			if diff := cmp.Diff(want, answers(t, off)); diff != "" {
				t.Errorf("-all on +%v off:\n%s", off, diff)
			}
		})
	}
}

// answers runs a script that passes every fast path, and returns its answers.
func answers(t *testing.T, off fastpath.Off) (got []string) {
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		if _, err := c.Node(0).Admin().SetBucket(t.Context(), "quorum", wire.BucketChange{Exact: new(wire.SwitchOff)}); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		got = pipeline(t, c)
		cl := c.Client(client.Config{})
		for _, bucket := range []string{"exact", "quorum"} {
			write(t, cl, bucket)
			got = append(got, read(t, cl, bucket, keys())...)
		}
		for _, n := range c.Nodes() { // long enough for hedges
			c.Pause(n)
			time.AfterFunc(150*time.Millisecond, func() { c.Resume(n) })
			got = append(got, read(t, cl, "quorum", keys()[:8])...)
			time.Sleep(200 * time.Millisecond)
		}
		c.Restart(c.LeaderOf("kv", "exact", "{p}")) // moves its records into files
		c.Settle()
		time.Sleep(2 * time.Second) // it leads again
		for range 2 {               // fills the record cache, and reads it
			got = append(got, read(t, cl, "exact", keys())...)
		}
	}, func(s *testcluster.Spec) { s.Off = off })
	return got
}

// pipeline sends reads, writes, updates of one key and failing commands through RESP.
func pipeline(t *testing.T, c *testcluster.Cluster) (got []string) {
	r := redis.NewClient(&redis.Options{Addr: c.Node(0).Info().RESPAddr, Dialer: c.Dial})
	defer r.Close()
	p, ctx := r.Pipeline(), t.Context()
	for _, format := range []string{"set k%d 7", "get k%d", "incr k%d", "hset k%d f v", "incrby sum %d", "mget k1 k%d absent sum", "strlen k%d"} {
		for i := range 16 {
			var args []any
			for word := range strings.FieldsSeq(fmt.Sprintf(format, i)) {
				args = append(args, word)
			}
			p.Do(ctx, args...)
		}
	}
	cmds, _ := p.Exec(ctx) // each command has its error
	for _, cmd := range cmds {
		got = append(got, cmd.String())
	}
	if last := got[len(got)-1]; last != "strlen k15: 1" {
		t.Fatalf("the pipeline ends with %s", last)
	}
	return got
}

// keys are enough for a file with an index, in one partition.
func keys() (all [][]byte) {
	for i := range 160 {
		all = append(all, fmt.Appendf(nil, "{p}%d", i))
	}
	return all
}

// value is long enough for a digest. A few are long enough to be shared, or to use the second connection.
func value(i int) []byte {
	size := 1100
	if i%80 == 0 {
		size = 70 << 10
	}
	return []byte(strings.Repeat(fmt.Sprintf("%4d", i), size/4))
}

// write writes all keys but the last, from concurrent callers.
func write(t *testing.T, cl *client.Client, bucket string) {
	var writes []client.Write
	for i, key := range keys()[:len(keys())-1] {
		writes = append(writes, client.Write{Key: key, Value: value(i)})
	}
	var callers sync.WaitGroup
	for part := range slices.Chunk(writes, 16) {
		callers.Go(func() {
			for pair := range slices.Chunk(part, 2) { // two at a time, which keeps the leader busy for several ticks
				if err := cl.PutMany(t.Context(), bucket, pair, client.WriteOptions{}); err != nil {
					t.Error(err)
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	callers.Wait()
}

func read(t *testing.T, cl *client.Client, bucket string, keys [][]byte) (got []string) {
	results, err := cl.GetMany(t.Context(), bucket, keys, client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range results {
		got = append(got, fmt.Sprintf("%s %d: %d bytes, CRC %x, %v", bucket, i, len(r.Value), crc32.ChecksumIEEE(r.Value), r.Err))
	}
	if !bytes.Equal(results[1].Value, value(1)) {
		t.Fatal(got[1])
	}
	return got
}
