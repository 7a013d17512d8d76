package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/client/load"
)

// againstRedis runs a load on three nodes and on Redis with so many replicas.
func (b *bench) againstRedis(ctx context.Context, replicas int, l load.Load) ([]samples, error) {
	theirs, err := b.redis(ctx, replicas, b.keys)
	if err != nil {
		return nil, err
	}
	ours, err := b.ringcore(ctx, 3, b.keys, valueSize)
	if err != nil {
		return nil, err
	}
	return b.compete(ctx, b.duration, ours.side(l), theirs.side(l))
}

func (b *bench) put(ctx context.Context) error {
	b.report.remark("three nodes against Redis with two replicas, `appendfsync always` and `WAIT 1`; %s records of %d bytes",
		figure(float64(b.keys)), valueSize)
	for _, callers := range []int{1, 64, 256} {
		s, err := b.againstRedis(ctx, 2, load.Load{Op: "put", Callers: callers})
		if err != nil {
			return err
		}
		if callers == 1 {
			b.report.compare("1 caller, p50 ms, to replicated Redis", goal{}, p50, s[0], s[1])
			continue
		}
		b.report.compare(fmt.Sprint(callers, " callers, ops/s, to replicated Redis"), goal{Least: 3}, rate, s[0], s[1])
		b.report.compare(fmt.Sprint(callers, " callers, CPU µs, to replicated Redis"), goal{Most: 0.4}, cpu, s[0], s[1])
	}
	return nil
}

func (b *bench) get(ctx context.Context) error {
	b.report.remark("linearizable gets from three nodes; Redis' client, go-redis, has a connection for each caller")
	for _, c := range []struct {
		callers int
		least   float64
	}{{64, 3}, {256, 4}} {
		s, err := b.againstRedis(ctx, 0, load.Load{Op: "get", Callers: c.callers})
		if err != nil {
			return err
		}
		b.report.compare(fmt.Sprint(c.callers, " callers, ops/s, to a single Redis"), goal{Least: c.least}, rate, s[0], s[1])
	}
	return nil
}

// raft compares with the fastest of three systems that replicate with Raft.
func (b *bench) raft(ctx context.Context) error {
	names := []string{"etcd", "nats", "dragonboat"}
	var clusters []*cluster
	for _, name := range names {
		c, err := b.raftPeer(ctx, name)
		if err != nil {
			return err
		}
		clusters = append(clusters, c)
	}
	ours, err := b.ringcore(ctx, 3, b.raftKeys(), valueSize)
	if err != nil {
		return err
	}
	b.report.remark("three nodes each that sync their logs, %s records; the gets of NATS KV are not linearizable, "+
		"and dragonboat keeps its records in memory", figure(float64(b.raftKeys())))
	goals := map[string]goal{"put": {Least: 2}, "get": {Least: 5}}
	for _, l := range []load.Load{{Op: "put", Callers: 64}, {Op: "put", Callers: 256}, {Op: "get", Callers: 64}, {Op: "get", Callers: 256}} {
		sides := []side{ours.side(l)}
		for _, c := range clusters {
			sides = append(sides, c.side(l))
		}
		s, err := b.compete(ctx, b.duration*3/4, sides...)
		if err != nil {
			return err
		}
		var rates []float64
		var list []string
		for i, name := range names {
			rates = append(rates, median(s[1+i].each(rate)))
			list = append(list, name+" "+figure(rates[i]))
		}
		what := fmt.Sprintf("%s, %d callers, ops/s, to the best of %s", l.Op, l.Callers, strings.Join(list, ", "))
		b.report.compare(what, goals[l.Op], rate, s[0], s[1+slices.Index(rates, slices.Max(rates))])
	}
	return nil
}

// raftKeys is a smaller data set, since these peers are loaded put by put.
func (b *bench) raftKeys() int { return max(b.keys/5, 1) }

// raftPeer is three processes of this program, with two ports each.
func (b *bench) raftPeer(ctx context.Context, name string) (*cluster, error) {
	p, ok := peers[name]
	if !ok {
		return nil, fmt.Errorf("%w: built without the tag raft", errSkipped)
	}
	return b.cluster(name, b.raftKeys(), valueSize, func(c *cluster) error {
		ports, err := freePorts(6)
		if err != nil {
			return err
		}
		if err := c.startPeer(ctx, nil, name, 3, ports); err != nil {
			return err
		}
		if err := p.connect(ctx, c, ports); err != nil {
			return err
		}
		l := load.Load{Target: c.target, Keys: c.records, Sizes: load.Size(c.size)}
		return l.Fill(ctx)
	})
}
