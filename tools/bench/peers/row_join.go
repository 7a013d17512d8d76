package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/client/load"
)

// join adds a fourth node to three. It leaves again between the trials.
func (b *bench) join(ctx context.Context) error {
	b.report.remark("a fourth node joins three")
	return b.moves(ctx, func(c *cluster) error {
		if len(c.procs) == 3 {
			return nil
		}
		if err := post(ctx, c.procs[0], "/v1/cluster/leave", map[string]any{"node": c.procs[3].name(), "commit": true}); err != nil {
			return err
		}
		if err := until(ctx, "the node has left", func(ctx context.Context) bool { return settled(ctx, c.procs[0].Field("http"), 3) }); err != nil {
			return err
		}
		return c.destroyLast()
	}, func(*cluster) error { return nil })
}

// replace destroys one of three nodes, and gives its slots to a new one.
func (b *bench) replace(ctx context.Context) error {
	b.report.remark("a new node takes the place of one of three, which is lost")
	var lost string
	return b.moves(ctx, func(c *cluster) error {
		lost = c.procs[2].name()
		if err := c.destroyLast(); err != nil {
			return err
		}
		return until(ctx, "the node is missed", func(ctx context.Context) bool { return !settled(ctx, c.procs[0].Field("http"), 3) })
	}, func(c *cluster) error {
		return post(ctx, c.procs[0], "/v1/cluster/force-replace", map[string]any{"old": lost, "new": c.procs[2].name(), "stopped": true})
	})
}

// moveTrials is the most trials of the rows join and replace.
const moveTrials = 3

// moves times how long a new node takes to get its slots, from commit until the cluster is healthy, and then a
// copy of its files. Both begin with an empty page cache, under the same load. prepare precedes the node's start,
// and stage adds to the plan of its join.
func (b *bench) moves(ctx context.Context, prepare, stage func(*cluster) error) error {
	c, l, err := b.loadedForMoves(ctx)
	if err != nil {
		return err
	}
	var before, during, copying samples
	var size int64
	for trial := range min(b.rounds, moveTrials) {
		quiet, err := whileCold(ctx, c, l, func() error { time.Sleep(20 * b.duration); return nil })
		if err == nil {
			err = prepare(c)
		}
		if err == nil {
			err = b.stageJoin(ctx, c, fmt.Sprint("new", trial+1))
		}
		if err == nil {
			err = stage(c)
		}
		var staged struct{ Plan string }
		if err == nil {
			err = ask(ctx, c.procs[0].Field("http"), "/v1/cluster/plan", &staged)
		}
		if err != nil {
			return err
		}
		note("the new node gets its slots")
		moved, err := whileCold(ctx, c, l, func() error {
			if err := post(ctx, c.procs[0], "/v1/cluster/commit", map[string]any{"plan": staged.Plan}); err != nil {
				return err
			}
			return until(ctx, "the cluster is healthy", c.healthy)
		})
		if err == nil {
			note("it has them")
			err = c.awaitIdle(ctx) // the sources delete their files
		}
		if err != nil {
			return err
		}
		copies := filepath.Join(b.work, "copies")
		copied, err := whileCold(ctx, c, l, func() (err error) {
			size, err = copyFiles(c.procs[len(c.procs)-1].Cmd.Dir, copies)
			return err
		})
		if err := errors.Join(err, os.RemoveAll(copies)); err != nil {
			return err
		}
		before = append(before, quiet)
		during = append(during, moved)
		copying = append(copying, copied)
	}
	seconds := func(s sample) float64 { return s.elapsed.Seconds() }
	b.report.compare("seconds until healthy, to a cold copy of the files", goal{Most: 1.5}, seconds, during, copying)
	b.report.compare("p99 ms meanwhile, to before", goal{Most: 2}, p99, during, before)
	b.report.compare("p99 ms meanwhile, to that during the copy", goal{}, p99, during, copying)
	b.report.remark("%d MB of files, with values of %d bytes; half gets and half puts at %s ops/s, %d %% of the throughput",
		size/1e6, c.size, figure(l.Rate), b.joinLoad)
	return nil
}

// loadedForMoves returns three nodes that hold the records, and the load.
func (b *bench) loadedForMoves(ctx context.Context) (*cluster, load.Load, error) {
	const reserve = 13e9 // commit logs, and the default of --disk-low
	records := max(1, b.joinMB*1e6/b.joinValue)
	if err := b.needDisk(reserve + 5*records*(b.joinValue+64)); err != nil {
		return nil, load.Load{}, err
	}
	c, err := b.bulkLoaded(ctx, 3, records, b.joinValue)
	if err != nil {
		return nil, load.Load{}, err
	}
	l := load.Load{Target: c.target, Op: "mix", Reads: 50, Callers: 64, Keys: c.records, Sizes: load.Size(c.size)}
	if err := evict(c.dir); err != nil {
		return nil, l, err
	}
	most, err := runLoad(ctx, l, 2*b.duration)
	l.Rate = max(1, rate(most)*float64(b.joinLoad)/100)
	return c, l, err
}

// whileCold empties the page cache of the cluster's files, and measures the load while work runs.
func whileCold(ctx context.Context, c *cluster, l load.Load, work func() error) (sample, error) {
	syscall.Sync() // what is left to write or discard
	if err := evict(c.dir); err != nil {
		return sample{}, err
	}
	stop := background(ctx, l)
	err := work()
	r := stop()
	if err == nil && r.Errors > 0 {
		err = fmt.Errorf("%d requests failed, for example: %w", r.Errors, r.Last)
	}
	return sampleOf(r), err
}

// stageJoin starts a node, and stages its join.
func (b *bench) stageJoin(ctx context.Context, c *cluster, name string) error {
	if err := b.startNode(ctx, c, name); err != nil {
		return err
	}
	return post(ctx, c.procs[len(c.procs)-1], "/v1/cluster/join", map[string]any{"seed": c.procs[0].Field("addr")})
}

// destroyLast kills the last node, and deletes its data.
func (c *cluster) destroyLast() error {
	p := c.procs[len(c.procs)-1]
	p.Kill()
	c.procs = c.procs[:len(c.procs)-1]
	return os.RemoveAll(p.Cmd.Dir)
}

// healthy reports whether all nodes have their slots, and all data is complete.
func (c *cluster) healthy(ctx context.Context) bool {
	var status struct{ Healthy bool }
	return !slices.ContainsFunc(c.procs, func(p *proc) bool { return !settled(ctx, p.Field("http"), len(c.procs)) }) &&
		ask(ctx, c.procs[0].Field("http"), "/v1/cluster/status", &status) == nil && status.Healthy
}

// name returns the --name of a Ringcore node.
func (p *proc) name() string { return p.Cmd.Args[slices.Index(p.Cmd.Args, "--name")+1] }

// post sends JSON to a node.
func post(ctx context.Context, p *proc, path string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.Field("http")+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s: %s", path, resp.Status, body)
	}
	return err
}

// copyFiles copies the partitions' files below from, one after the other, and syncs each.
func copyFiles(from, to string) (size int64, err error) {
	if err := os.Mkdir(to, 0o700); err != nil {
		return 0, err
	}
	buf := make([]byte, 1<<20)
	err = eachFile(from, func(f *os.File) error {
		if ok, err := filepath.Match("p*.bolt", filepath.Base(f.Name())); !ok {
			return err
		}
		out, err := os.CreateTemp(to, "copy")
		if err != nil {
			return err
		}
		n, err := io.CopyBuffer(struct{ io.Writer }{out}, struct{ io.Reader }{f}, buf) // hides ReadFrom, which may share blocks instead
		size += n
		return errors.Join(err, out.Sync(), out.Close())
	})
	if err == nil && size == 0 {
		err = fmt.Errorf("no partition files in %s", from)
	}
	return size, err
}
