package main

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"strings"
	"time"

	"github.com/ringcore/ringcore/client/load"
)

const (
	respConns    = 50
	respPipeline = 16
)

// resp measures the Redis protocol. The load comes from redis-benchmark. It cannot send WAIT, so pipelined sets come
// from this program, with its keys and values.
func (b *bench) resp(ctx context.Context) error {
	if _, err := exec.LookPath("redis-benchmark"); err != nil {
		return fmt.Errorf("%w: redis-benchmark is not installed", errSkipped)
	}
	theirs, err := b.redis(ctx, 2, b.keys)
	if err != nil {
		return err
	}
	ours, err := b.ringcore(ctx, 3, b.keys, valueSize)
	if err != nil {
		return err
	}
	addr := ours.procs[0].Field("resp")
	ourSets, err := b.respSets(ours, addr, false)
	if err != nil {
		return err
	}
	theirSets, err := b.respSets(theirs, theirs.addr, true)
	if err != nil {
		return err
	}
	b.report.remark("%d connections to one of three nodes, pipelines of %d, values of 3 bytes; gets are linearizable and sent by "+
		"redis-benchmark; Redis gets one `WAIT 1` for each pipeline of sets", respConns, respPipeline)
	s, err := b.compete(ctx, b.duration, b.redisBenchmark(ours, addr, "GET", respPipeline), b.redisBenchmark(theirs, theirs.addr, "GET", respPipeline))
	if err != nil {
		return err
	}
	b.report.compare("pipelined gets/s, to Redis", goal{Least: 1}, rate, s[0], s[1])
	if s, err = b.compete(ctx, b.duration, ourSets, theirSets); err != nil {
		return err
	}
	b.report.compare("pipelined sets/s, to replicated Redis", goal{Least: 1.5}, rate, s[0], s[1])
	return b.respSingly(ctx, ours, addr)
}

// respSingly measures commands without a pipeline.
func (b *bench) respSingly(ctx context.Context, ours *cluster, addr string) error {
	theirs, err := b.redisWith(ctx, 0, b.keys, true)
	if err != nil {
		return err
	}
	if _, err := b.respSets(theirs, theirs.addr, false); err != nil { // so that all gets find their key
		return err
	}
	for _, c := range []struct {
		command string
		least   float64
	}{{"SET", 0.6}, {"GET", 0.8}} {
		s, err := b.compete(ctx, b.duration, b.redisBenchmark(ours, addr, c.command, 1), b.redisBenchmark(theirs, theirs.addr, c.command, 1))
		if err != nil {
			return err
		}
		b.report.compare(c.command+"/s without a pipeline, to a single Redis that syncs always", goal{Least: c.least}, rate, s[0], s[1])
	}
	return nil
}

// redisBenchmark runs redis-benchmark, which takes a count: the rate of the previous trial gives it.
func (b *bench) redisBenchmark(c *cluster, addr, command string, pipeline int) side {
	host, port, _ := strings.Cut(addr, ":")
	perSecond := 12_500 * float64(pipeline)
	return side{c, func(ctx context.Context, d time.Duration) (sample, error) {
		n := max(int(perSecond*d.Seconds()), 10*respConns*pipeline)
		args := fmt.Sprintf("-h %s -p %s -t %s -c %d -P %d -n %d -r %d --csv", host, port, command, respConns, pipeline, n, b.keys)
		out, err := exec.CommandContext(ctx, "redis-benchmark", strings.Fields(args)...).CombinedOutput()
		if err == nil {
			_, rest, _ := strings.Cut(string(out), `"`+command+`","`)
			_, err = fmt.Sscanf(rest, "%f", &perSecond)
		}
		if err != nil {
			return sample{}, fmt.Errorf("redis-benchmark: %w: %s", err, out)
		}
		return sample{ops: float64(n), elapsed: time.Duration(float64(n) / perSecond * 1e9)}, nil
	}}
}

// respSets sets every key once, and returns a load of pipelined sets.
func (b *bench) respSets(c *cluster, addr string, wait bool) (side, error) {
	conns, err := b.dialRESP(addr, respConns, wait)
	if err != nil {
		return side{}, err
	}
	for next := 0; next < b.keys; {
		if err := conns[0].set(min(1000, b.keys-next), func() int { next++; return next - 1 }); err != nil {
			return side{}, err
		}
	}
	l := load.Load{Op: "put", Callers: respConns, Keys: 1}
	l.Target.Put = func(_ context.Context, caller int, _, _ []byte) error {
		return conns[caller].set(respPipeline, func() int { return rand.IntN(b.keys) })
	}
	return side{c, func(ctx context.Context, d time.Duration) (sample, error) {
		s, err := runLoad(ctx, l, d)
		s.ops *= respPipeline
		return s, err
	}}, nil
}

func (b *bench) dialRESP(addr string, n int, wait bool) (conns []*respConn, err error) {
	for range n {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return nil, err
		}
		b.cleanup(func() { conn.Close() })
		if err := conn.SetDeadline(time.Now().Add(b.timeout)); err != nil {
			return nil, err
		}
		conns = append(conns, &respConn{conn: conn, in: bufio.NewReader(conn), wait: wait})
	}
	return conns, nil
}

type respConn struct {
	conn net.Conn
	in   *bufio.Reader
	out  []byte
	wait bool // end each pipeline with WAIT 1
}

// set sends a pipeline of n sets and checks the replies.
func (c *respConn) set(n int, key func() int) error {
	c.out = c.out[:0]
	for range n {
		c.out = fmt.Appendf(c.out, "*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$3\r\nVXK\r\n", key())
	}
	if c.wait {
		c.out = append(c.out, "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$4\r\n5000\r\n"...)
		n++
	}
	if _, err := c.conn.Write(c.out); err != nil {
		return err
	}
	for range n {
		reply, err := c.in.ReadSlice('\n')
		if err != nil {
			return err
		}
		if s := string(reply); s != "+OK\r\n" && s != ":1\r\n" && s != ":2\r\n" {
			return fmt.Errorf("unexpected reply %q", reply)
		}
	}
	return nil
}
