package kv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/kv/kvline"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/waiting/classify"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
)

const (
	// importBatch bounds the puts that run as one command. A leader refuses a batch that writes over 256 KiB,
	// and in a watched bucket a put writes its value twice.
	importBatch    = 96 << 10
	importOverhead = 96                     // bytes that a put writes besides its bucket, key and value
	importParallel = 16                     // keys at a time in a bucket with siblings
	importPause    = 200 * time.Millisecond // after overload
)

// importLine is a key and its values that have not expired.
type importLine struct {
	key    []byte
	values []codec.LineValue // newest first
	hash   bool
}

func (l *importLine) put(v *codec.LineValue) codec.Command {
	return codec.Command{Op: codec.OpPut, Expires: codec.Expiry(v.Expires.Time), Value: v.Value, Hash: l.hash}
}

// httpImport puts the lines of an export into a bucket. All are checked before any is put.
func (k *KV) httpImport(w http.ResponseWriter, r *http.Request, o Options) error {
	body, err := readValue(w, r)
	if err != nil {
		return err
	}
	reserved, err := reserveFor(r.Context(), body)
	if err != nil {
		return err
	}
	defer reserved.Release()
	bucket := r.PathValue("bucket")
	siblings := k.call.Siblings(bucket)
	lines, done, err := k.parseImport(bucket, body, siblings)
	if err != nil {
		return err
	}
	ctx, cancel := o.bound(r.Context(), defaultCoverTimeout)
	defer cancel()
	switch {
	case siblings:
		err = k.importSiblings(ctx, bucket, lines, o)
	case k.call.Replicas() > 1 && k.cluster.Ring().Exact(bucket):
		err = k.importBatches(ctx, bucket, lines, o)
	default:
		err = k.importEach(ctx, bucket, lines, o)
	}
	if err != nil {
		return fmt.Errorf("some lines may have been put, and all can be sent again: %w", err)
	}
	return writeJSON(w, http.StatusOK, done)
}

// parseImport returns the last line of each key that has a value.
func (k *KV) parseImport(bucket string, body []byte, siblings bool) (lines []importLine, done kvline.Imported, err error) {
	count := bytes.Count(body, []byte("}\n")) + 1
	lines = make([]importLine, 0, min(count, len(body)/32))
	index := make(map[string]int, cap(lines))
	now := time.Now()
	n := 0
	for b := range bytes.Lines(bytes.TrimPrefix(body, []byte("\ufeff"))) {
		n++
		b = bytes.TrimSpace(b)
		if len(b) == 0 {
			continue
		}
		l, err := k.parseImportLine(bucket, b, now)
		if err != nil {
			e, coded := errors.AsType[*wire.Error](err)
			if !coded {
				e = wire.Errorf(wire.BadRequest, "%v", err)
			}
			return nil, done, wire.Errorf(e.Code, "nothing was put: line %d: %s", n, e.Message)
		}
		if len(l.values) == 0 {
			done.Expired++
			continue
		}
		done.Keys++
		if len(l.values) > 1 && !siblings {
			done.Shrunk++
		}
		if i, again := index[string(l.key)]; again {
			lines[i] = l
		} else {
			index[string(l.key)] = len(lines)
			lines = append(lines, l)
		}
	}
	return lines, done, nil
}

func (k *KV) parseImportLine(bucket string, b []byte, now time.Time) (importLine, error) {
	line, err := kvline.Parse(b)
	l := importLine{key: line.Key, values: kvline.Live(&line, now), hash: line.Hash != nil}
	if err == nil && l.hash && len(l.values) > 0 {
		l.values[0].Value = codec.AppendHash(nil, line.Hash)
		err = cmp.Or(line.Hash.Check(), k.call.CheckPrograms(bucket))
	}
	for _, v := range l.values {
		err = cmp.Or(err, kvcall.CheckPut(bucket, l.key, v.Value))
	}
	return l, err
}

// importBatches sends the puts of each partition as few commands. Those of a batch that is refused, for example
// because a key is locked, go one by one.
func (k *KV) importBatches(ctx context.Context, bucket string, lines []importLine, o Options) (failed error) {
	type batch struct {
		lines []int
		size  int
	}
	var batches []batch
	r := k.cluster.Ring()
	open := map[ring.Partition]int{}
	for i := range lines {
		p := r.Locate(bucket, lines[i].key)
		size := len(bucket) + len(lines[i].key) + len(lines[i].values[0].Value) + importOverhead
		at, ok := open[p]
		if !ok || batches[at].size+size > importBatch {
			at = len(batches)
			batches = append(batches, batch{})
			open[p] = at
		}
		batches[at] = batch{append(batches[at].lines, i), batches[at].size + size}
	}
	calls := make([]wire.Call, len(batches))
	var put []byte
	for i, b := range batches {
		first := lines[b.lines[0]].key
		body := make([]byte, 0, b.size)
		p := uint16(r.Locate(bucket, first))
		for _, j := range b.lines {
			l := &lines[j]
			put = codec.AppendCommand(put[:0], new(l.put(&l.values[0])))
			body = (&wire.BatchedCall{Partition: p, Key: l.key, Body: put}).Append(body)
		}
		calls[i] = wire.Call{Bucket: bucket, Key: first, Quorum: o.W, Primary: o.PW, Flags: classify.BulkBatch, Body: body}
	}
	var refused []importLine
	k.patientCommands(ctx, codec.Service, calls, func(i int, _ []byte, err error) {
		if err == nil || caller.Code(err) != wire.Refused {
			failed = cmp.Or(failed, err)
			return
		}
		for _, j := range batches[i].lines {
			refused = append(refused, lines[j])
		}
	})
	if failed != nil {
		return failed
	}
	return k.importEach(ctx, bucket, refused, o)
}

// patientCommands is Commands for an import: those that meet overload are sent again after a pause, until ctx ends.
// Results come in no order.
func (k *KV) patientCommands(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	numbers := make([]int, len(calls))
	for i := range numbers {
		numbers[i] = i
	}
	for len(calls) > 0 {
		var again []wire.Call
		var theirNumbers []int
		k.cluster.Commands(ctx, service, calls, func(i int, reply []byte, err error) {
			if err == nil || caller.Code(err) != wire.Overload || ctx.Err() != nil {
				each(numbers[i], reply, err)
				return
			}
			again = append(again, calls[i])
			theirNumbers = append(theirNumbers, numbers[i])
		})
		calls, numbers = again, theirNumbers
		if len(calls) > 0 {
			system.Sleep(ctx, importPause)
		}
	}
}

// importEach puts the newest value of each line.
func (k *KV) importEach(ctx context.Context, bucket string, lines []importLine, o Options) (failed error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	call := func(i int) (wire.Call, error) {
		l := &lines[i]
		return o.request().Command(bucket, l.key, kvcall.Encode(new(l.put(&l.values[0])))), nil
	}
	together(ctx, &o, k.patientCommands, len(lines), call, func(_ int, _ []byte, err error) {
		failed = cmp.Or(failed, err)
		if failed != nil {
			stop()
		}
	})
	return failed
}

// importSiblings replaces the values of each key by the oldest of its line, and puts the others beside that.
func (k *KV) importSiblings(ctx context.Context, bucket string, lines []importLine, o Options) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(importParallel)
	for i := 0; i < len(lines) && running.Err() == nil; i++ {
		group.Go(func() error {
			l := &lines[i]
			put := k.Replace
			o := o
			for _, v := range slices.Backward(l.values) {
				o.Expires = v.Expires.Time
				o.hash = l.hash
				if err := put(running, bucket, l.key, v.Value, o); err != nil {
					return err
				}
				put = k.Put
			}
			return nil
		})
	}
	return cmp.Or(group.Wait(), ctx.Err())
}
