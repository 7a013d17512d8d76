package admin

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// keyedReplies is a gateway whose followed queries end after the reply of their key.
type keyedReplies struct {
	Gateway
	replies map[string][]byte
}

func (g keyedReplies) Follow(_ context.Context, c *MethodCall) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) { yield(g.replies[c.Key], nil) }
}

// stalledReader takes no long write, until its deadline has passed or the test is over.
type stalledReader struct {
	*httptest.ResponseRecorder
	ctx        context.Context
	disconnect context.CancelFunc
}

func (w stalledReader) Write(b []byte) (int, error) {
	if len(b) < 100 {
		return len(b), nil
	}
	<-w.ctx.Done()
	return 0, os.ErrDeadlineExceeded
}

func (w stalledReader) SetWriteDeadline(at time.Time) error {
	if !at.After(time.Now()) {
		w.disconnect()
	}
	return nil
}

func TestStalledSubscribersHoldNobodyUp(t *testing.T) {
	testenv.Long(t)
	const size = 1 << 20
	replies := map[string][]byte{"short": []byte(`"` + strings.Repeat("x", 2*smallChange) + `"`)}
	for _, key := range "abcdefghi" {
		replies[string(key)] = []byte(`"` + strings.Repeat(string(key), size-2) + `"`)
	}
	for _, c := range []struct {
		stalled string // a key for each subscriber
		key     string
		within  time.Duration
	}{
		{strings.Repeat("a", 50), "b", 0},
		{"abcdefgh", "short", 0},
		{"abcdefgh", "i", 2 * time.Second},
	} {
		bubble.Run(t, func(t *testing.T) {
			a := &api{streams: newStreamSet(), Options: Options{Gateway: keyedReplies{replies: replies}}}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			follow := func(w http.ResponseWriter, key string) {
				a.serveFollow(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), &MethodCall{Method: &MethodView{Kind: kindQuery}, Key: key})
			}
			var stalled sync.WaitGroup
			defer stalled.Wait()
			defer cancel()
			for _, key := range c.stalled {
				reading, disconnect := context.WithCancel(ctx)
				stalled.Go(func() { follow(stalledReader{httptest.NewRecorder(), reading, disconnect}, string(key)) })
			}
			time.Sleep(time.Millisecond)
			w, began := httptest.NewRecorder(), time.Now()
			follow(w, c.key)
			if took := time.Since(began); took > c.within || !strings.HasSuffix(w.Body.String(), string(replies[c.key])+"\n\n") {
				t.Errorf("beside the stalled subscribers of %.10s, that of %s got %d bytes in %v", c.stalled, c.key, w.Body.Len(), took)
			}
		})
	}
}

func TestStalledReaderOfAReplyGivesWay(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		budget := memory.NewBudget(1 << 20)
		reading, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		rec := newRecorder(stalledReader{httptest.NewRecorder(), reading, disconnect}, httptest.NewRequest(http.MethodGet, "/", nil), budget)
		rec.fetched = memory.NewAccount(budget)
		go rec.Write(make([]byte, 1<<20))
		time.Sleep(2 * replyStallLimit)
		if reading.Err() != nil || budget.Take(1) {
			t.Fatal("it was disconnected although nobody needed its memory, or it holds none")
		}
		time.Sleep(time.Second)
		if !budget.Take(1) {
			t.Error("it keeps its memory")
		}
	})
}
