package data

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvline"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// An import divides the keys among lanes. Each lane puts one chunk at a time while the next one gathers, so the lines
// of a key keep their order.
const (
	importLanes = 4
	chunkBytes  = 2 << 20
	chunkLinger = 100 * time.Millisecond // after which a chunk that is not full is sent
)

// chunk is lines of one lane.
type chunk struct {
	bytes   int
	buckets map[string]*bucketLines
}

type bucketLines struct {
	text    []byte // the lines as they were read, each with its end
	numbers []int  // of the lines; 0 for one that is done
}

func (c *chunk) add(n int, bucket, line []byte) {
	if c.buckets == nil {
		c.buckets = map[string]*bucketLines{}
	}
	b := c.buckets[string(bucket)]
	if b == nil {
		b = new(bucketLines)
		c.buckets[string(bucket)] = b
	}
	b.text = append(append(b.text, line...), '\n')
	b.numbers = append(b.numbers, n)
	c.bytes += len(line)
}

// lane is one of an import's lanes. Its state is handed over through two channels of capacity 1.
type lane struct {
	open chan *chunk   // holds the chunk that gathers, unless somebody works on that or it is full
	full chan *chunk   // holds it when it is full
	stop chan struct{} // closed after the last line
	sent *chunk        // the last that run has taken
}

func newLane() *lane {
	l := &lane{open: make(chan *chunk, 1), full: make(chan *chunk, 1), stop: make(chan struct{}), sent: new(chunk)}
	l.open <- new(chunk)
	return l
}

// add adds line n, and waits for room. It reports false if ctx ends first.
func (l *lane) add(ctx context.Context, n int, bucket, line []byte) bool {
	var c *chunk
	select {
	case c = <-l.open:
	default:
		select {
		case c = <-l.open:
		case <-ctx.Done():
			return false
		}
	}
	c.add(n, bucket, line)
	if c.bytes < chunkBytes {
		l.open <- c
	} else {
		l.full <- c
	}
	return true
}

// take returns the chunk that gathers, and begins the next.
func (l *lane) take() (c *chunk) {
	select {
	case c = <-l.open:
	case c = <-l.full:
	}
	l.open <- new(chunk)
	return c
}

// run puts the lane's chunks until it is stopped.
func (l *lane) run(ctx context.Context, put func(context.Context, *chunk) error) error {
	for last := false; !last; {
		select {
		case c := <-l.full:
			l.full <- c
		case <-time.After(chunkLinger):
		case <-l.stop:
			last = true
		case <-ctx.Done():
			return ctx.Err()
		}
		l.sent = l.take()
		if err := put(ctx, l.sent); err != nil {
			return err
		}
	}
	return nil
}

// firstOpen returns the first line of the lane that may not be put, if that is before first. run has returned.
func (l *lane) firstOpen(first int) int {
	for _, c := range []*chunk{l.sent, l.take()} {
		for _, lines := range c.buckets {
			for _, n := range lines.numbers {
				first = min(first, cmp.Or(n, first))
			}
		}
	}
	return first
}

// putChunk sends the lines of each bucket in one request. If that fails they go key by key, which finds the line that
// is at fault, and works with older nodes.
func (x *importing) putChunk(ctx context.Context, c *chunk) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(cap(x.requests))
	for bucket, lines := range c.buckets {
		group.Go(func() error {
			if x.request(ctx, func() error { return x.putLines(ctx, bucket, lines) }) == nil {
				return nil
			}
			return x.putKeyByKey(ctx, bucket, lines)
		})
	}
	return group.Wait()
}

// request runs send when fewer than --parallel are under way.
func (x *importing) request(ctx context.Context, send func() error) error {
	select {
	case x.requests <- struct{}{}:
		defer func() { <-x.requests }()
		return send()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (x *importing) putLines(ctx context.Context, bucket string, lines *bucketLines) error {
	r := base.Request{Method: http.MethodPost, Path: "/v1/import", Query: x.f.query(x.api), Header: http.Header{"Content-Type": {kv.NDJSON}}, Body: lines.text}
	r.Query.Set("bucket", bucket)
	_, body, err := x.api.Do(ctx, r)
	var done kvline.Imported
	if err == nil {
		err = json.Unmarshal(body, &done)
	}
	if err == nil {
		clear(lines.numbers)
		x.count(done)
	}
	return err
}

// putKeyByKey puts each line when the one before it with the same key is done.
func (x *importing) putKeyByKey(ctx context.Context, bucket string, lines *bucketLines) error {
	var props wire.BucketProps
	err := base.Retry(ctx, func() error { return x.api.Get(ctx, "/v1/buckets/"+base.Segment(bucket), url.Values{}, &props) })
	if err != nil {
		return fmt.Errorf("line %d: %w", lines.numbers[0], err)
	}
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(cap(x.requests))
	last := map[string]chan struct{}{} // closed when the key's newest line is put
	for i, text := range slices.Collect(bytes.Lines(lines.text)) {
		line, _ := kvline.Parse(bytes.TrimSpace(text)) // it was parsed before
		if before := last[string(line.Key)]; before != nil {
			select {
			case <-before:
			case <-running.Done():
			}
		}
		if running.Err() != nil {
			break
		}
		done := make(chan struct{})
		line.Bucket = codec.Text(bucket)
		last[string(line.Key)] = done
		group.Go(func() error {
			put := func() error { return x.putKey(running, line, props.Siblings) }
			if err := x.request(running, func() error { return base.Retry(running, put) }); err != nil {
				return fmt.Errorf("line %d: %w", lines.numbers[i], err)
			}
			lines.numbers[i] = 0
			close(done)
			return nil
		})
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

// putKey stores what line says of its key, in the place of what is there.
func (x *importing) putKey(ctx context.Context, line codec.Line, siblings bool) error {
	done := kvline.Imported{Keys: 1}
	values := kvline.Live(&line, time.Now())
	if len(values) == 0 {
		x.count(kvline.Imported{Expired: 1})
		return nil
	}
	if len(values) > 1 && !siblings {
		done.Shrunk = 1
		values = values[:1]
	}
	path := "/v1/kv/" + base.Segment(string(line.Bucket)) + "/" + base.Segment(string(line.Key))
	h := http.Header{}
	if line.Hash != nil {
		h.Set(kv.TypeHeader, codec.TypeHash)
	}
	if siblings { // the first one replaces what is there, the others stand beside it
		res, _, err := x.api.Do(ctx, base.Request{Method: http.MethodHead, Path: path, Query: x.f.query(x.api)})
		p, refused := errors.AsType[*base.ProblemError](err)
		switch {
		case err == nil:
			h.Set(kv.ContextHeader, res.Header.Get(kv.ContextHeader))
		case !refused || p.Status != http.StatusNotFound: // the answer to a HEAD has no code
			return err
		}
	}
	for _, v := range slices.Backward(values) {
		q := x.f.query(x.api)
		if !v.Expires.IsZero() {
			q.Set("expires", v.Expires.Format(time.RFC3339Nano))
		}
		if _, _, err := x.api.Do(ctx, base.Request{Method: http.MethodPut, Path: path, Query: q, Header: h, Body: v.Value}); err != nil {
			return err
		}
		h = http.Header{}
	}
	x.count(done)
	return nil
}
