package random

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/internal/platform/tuning"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// drawTuning draws the storage's thresholds. With 16 KiB all files are large, with 64 KiB that of the ballast is, and
// with 512 KiB that one is updated in place.
func drawTuning(seed uint64) tuning.Storage {
	random := rand.New(rand.NewPCG(seed, 3))
	if random.IntN(6) == 0 {
		return tuning.Storage{}
	}
	return tuning.Storage{
		LargeBytes:   testcluster.Pick(random, []int64{16 << 10, 64 << 10, 512 << 10}),
		FlushAge:     testcluster.Pick(random, []time.Duration{time.Second, 3 * time.Second}),
		ScrubInSteps: random.IntN(2) == 0,
	}
}

// ballast is records that share a partition, and that seldom change. The workloads have so few keys that each flush
// touches most pages, and so rewrites the file. Beside the ballast they touch few.
//
// It is written only while the cluster is healthy, so each key has one right value.
type ballast struct {
	rand     *rand.Rand
	keys     [][]byte
	versions []int
	spare    []byte // another key of that partition
}

const ballastKeys, ballastBytes = 128, 1200

func ballastValue(i, version int) []byte {
	return fmt.Appendf(nil, "%-*s", ballastBytes, fmt.Sprintf("ballast %d, version %d", i, version))
}

func (r *run) loadBallast(seed uint64) {
	at := r.c.Node(0)
	var keys [][]byte
	for i := 0; len(keys) <= ballastKeys; i++ {
		if key := fmt.Append(nil, "ballast", i); at.Locate(probeBucket, key) == 0 {
			keys = append(keys, key)
		}
	}
	r.ballast = ballast{rand: rand.New(rand.NewPCG(seed, 4)), keys: keys[1:], versions: make([]int, ballastKeys), spare: keys[0]}
	r.eachBallastKey(func(ctx context.Context, i int) error {
		return at.KV().Put(ctx, probeBucket, r.ballast.keys[i], ballastValue(i, 0), kv.Options{})
	})
}

func (r *run) eachBallastKey(do func(ctx context.Context, i int) error) {
	r.t.Helper()
	r.c.Must(parallel.For(r.t.Context(), ballastKeys, 32, do))
}

// shiftBallast overwrites two keys.
func (r *run) shiftBallast() {
	b := &r.ballast
	for range 2 {
		i := b.rand.IntN(ballastKeys)
		b.versions[i]++
		r.c.Must(r.running().KV().Put(r.ctx(), probeBucket, b.keys[i], ballastValue(i, b.versions[i]), kv.Options{}))
	}
}

// wantBallast checks the values at a node.
func (r *run) wantBallast(at *node.Node, versions []int) {
	r.eachBallastKey(func(ctx context.Context, i int) error {
		got, err := at.KV().Get(ctx, probeBucket, r.ballast.keys[i], kv.Options{})
		if err != nil {
			return fmt.Errorf("ballast %d at %s: %w", i, at.Name(), err)
		}
		if !bytes.Equal(got.Value, ballastValue(i, versions[i])) {
			return fmt.Errorf("%s reads %q, want version %d", at.Name(), bytes.TrimSpace(got.Value), versions[i])
		}
		return nil
	})
}

// restartAll empties the caches and memtables, which would hide what is wrong in a file.
func (r *run) restartAll() {
	for _, n := range r.c.Nodes() {
		testcluster.Pick(r.rand, []func(*node.Node){r.c.Stop, r.c.Kill})(n)
	}
	r.converge()
}

// ballastFiles returns the file that has a key of the ballast, for each node that has one.
func (r *run) ballastFiles(key []byte) map[*node.Node]string {
	files := make(map[*node.Node]string)
	for _, n := range r.c.Nodes() {
		name := fmt.Sprintf("p%04d.bolt", n.Locate(probeBucket, key))
		paths, _ := filepath.Glob(filepath.Join(r.c.Dir(n), "clusters", "*", "vnodes*", "kv", name))
		if len(paths) == 1 { // else a resize is still deleting the other
			files[n] = paths[0]
		}
	}
	return files
}

// ageFile has the ballast flushed in many small parts, and then reads it from the files.
func (r *run) ageFile() {
	r.load.SetPause(quiet)
	for range 4 + r.rand.IntN(8) {
		r.shiftBallast()
		r.sleep(time.Second, 8*time.Second)
		r.wantBallastCounted()
	}
	r.restartAll()
	r.wantBallast(r.running(), r.ballast.versions)
}

// wantBallastCounted checks the sizes that plans go by, which are estimates for a large file.
func (r *run) wantBallastCounted() {
	largest := make(map[int]int64) // by partition
	for _, n := range r.c.Nodes() {
		for p, size := range n.Parts().Vnodes.Sizes()["kv"] {
			largest[int(p)] = max(largest[int(p)], size.Bytes)
		}
	}
	var total int64
	for _, size := range largest {
		total += size
	}
	const ballast = ballastKeys * ballastBytes
	if total < ballast/2 || total > 100*ballast {
		r.t.Errorf("kv is estimated at %d bytes, and the ballast alone has %d", total, ballast)
	}
}

// rotRecord damages a record that nobody reads, in the file of a stopped node. The scrub must find it, because a large
// file opens without a check of its records.
func (r *run) rotRecord() {
	i := r.rand.IntN(ballastKeys)
	key, value := r.ballast.keys[i], ballastValue(i, r.ballast.versions[i])
	rotten := bytes.ToUpper(value)
	for victim, path := range r.ballastFiles(key) {
		r.c.Stop(victim)
		content, err := os.ReadFile(path)
		r.c.Must(err)
		r.c.Logf("damage ballast %d of %s", i, victim.Name())
		r.c.Must(os.WriteFile(path, bytes.ReplaceAll(content, value, rotten), 0o600))
		r.EndFaults()
		r.c.Named(victim.Name()).Parts().Vnodes.Sizes() // opens the file
		r.hold(45 * time.Second)
		content, _ = os.ReadFile(path) // it may be set aside
		if bytes.Contains(content, rotten) {
			r.t.Errorf("%s has not found the damage in ballast %d", victim.Name(), i)
		}
		return
	}
}

// expireOverARestart checks that a record is swept of which the nodes know only by their saved expiry schedules.
func (r *run) expireOverARestart() {
	const life, twoSweeps = 20 * time.Second, 2 * time.Minute
	key := r.ballast.spare
	r.c.Must(r.running().KV().Put(r.ctx(), probeBucket, key, ballastValue(-1, 0), kv.Options{Expires: time.Now().Add(life)}))
	r.hold(life / 2)
	r.restartAll()
	for _, n := range r.c.Nodes() {
		n.Parts().Vnodes.Sizes() // opens the files: closed ones are swept only one at a time
	}
	r.hold(twoSweeps)
	testcluster.Eventually(r.t, "the expired record is swept", func() error {
		view, err := r.running().Admin().Explain(r.ctx(), probeBucket, key)
		for _, held := range view.Copies {
			if held.Bytes >= ballastBytes {
				return fmt.Errorf("%s still has it", held.Node)
			}
		}
		return err
	})
}
