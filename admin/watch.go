package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
)

// WatchFunc opens the change feed of a bucket.
type WatchFunc func(ctx context.Context, bucket string, prefix []byte, from feed.Position) (*feed.Watcher, error)

// KeyChange is an event of GET /v1/watch.
type KeyChange struct {
	Event    string    `json:"event"` // set, del, expired, incrby, hset …
	Key      string    `json:"key"`
	Value    *string   `json:"value,omitempty"`    // absent if deleted or omitted
	Encoding string    `json:"encoding,omitempty"` // base64, for both, if key or value is not UTF-8
	Hash     bool      `json:"hash,omitempty"`     // the value is a hash, as JSON
	Deleted  bool      `json:"deleted,omitempty"`
	Omitted  bool      `json:"omitted,omitempty"` // the value was too large for the feed
	Expires  time.Time `json:"expires,omitzero"`
	Time     time.Time `json:"time"`
}

func keyChange(c *feed.Change) KeyChange {
	k := KeyChange{Event: c.Event, Hash: c.Fields != nil, Deleted: c.Deleted, Omitted: c.Omitted, Expires: c.Expires.UTC(), Time: c.Time.UTC()}
	text := func(b []byte) string { return string(b) }
	if !utf8.Valid(c.Key) || !utf8.Valid(c.Value) {
		text, k.Encoding = base64.StdEncoding.EncodeToString, "base64"
	}
	if k.Key = text(c.Key); !c.Deleted && !c.Omitted {
		k.Value = new(text(c.Value))
	}
	return k
}

// getWatch streams a bucket's changes. An error ends the stream; if it lasts, the client gets it as a
// problem document when it reconnects.
func (a *api) getWatch(w http.ResponseWriter, r *http.Request) {
	if a.Watch == nil {
		problem.Write(w, r, wire.Errorf(wire.NotSupported, "this node has no key/value service"))
		return
	}
	s, ok := a.streams.open(w, r, a.streams.watchLimit())
	if ok {
		defer s.close()
	} else if r.Method != http.MethodHead {
		return
	}
	query := r.URL.Query()
	from := feed.Position(cmp.Or(r.Header.Get("Last-Event-ID"), query.Get("from")))
	watcher, err := a.Watch(r.Context(), cmp.Or(query.Get("bucket"), defaultBucket), []byte(query.Get("prefix")), from)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	for ok && err == nil && s.ctx.Err() == nil {
		if err = s.send(fmt.Sprintf("id: %s\n\n", watcher.Position())); err == nil {
			err = a.streams.changes(s, watcher)
		}
	}
	if ok && s.ctx.Err() == nil {
		_ = s.send(fmt.Sprintf(": %q\n\n", err)) // the client may have gone
	}
}

// changes sends changes until the next heartbeat is due.
func (all *streamSet) changes(s stream, watcher *feed.Watcher) error {
	ctx, cancel := context.WithTimeout(s.ctx, streamBeat)
	defer cancel()
	for {
		err := all.change(ctx, s, watcher)
		if ctx.Err() != nil && (err == nil || errors.Is(err, ctx.Err())) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// change sends the next change. A large one waits for room among those of the other streams.
func (all *streamSet) change(ctx context.Context, s stream, watcher *feed.Watcher) error {
	size, err := watcher.Wait(ctx)
	if err != nil {
		return err
	}
	if size > smallChange {
		if err := all.sending.Acquire(ctx, int64(size)); err != nil {
			return err
		}
		defer all.sending.Release(int64(size))
	}
	c, err := watcher.Next(ctx)
	if err != nil {
		return err
	}
	data, err := json.Marshal(keyChange(&c))
	if err == nil {
		err = s.write(fmt.Appendf(nil, "event: change\ndata: %s\nid: %s\n\n", data, watcher.Position()))
	}
	if err == nil && !watcher.Buffered() {
		err = s.rc.Flush()
	}
	return err
}
