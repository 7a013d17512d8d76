package admin

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// oneReply is a gateway whose followed queries end after that reply.
type oneReply struct {
	Gateway
	reply string
	runs  *atomic.Int32
}

func (g oneReply) Follow(context.Context, *MethodCall) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		g.runs.Add(1)
		yield([]byte(g.reply), nil)
	}
}

// A large reply waits for room among those of the other streams, even one that is larger than all the room. It is not
// kept meanwhile.
func TestFollowWaitsForRoom(t *testing.T) {
	testenv.Long(t)
	for _, size := range []int{10, smallChange, allChanges} {
		bubble.Run(t, func(t *testing.T) {
			reply := `"` + strings.Repeat("x", size) + `"`
			a := &api{streams: newStreamSet()}
			a.streams.huge = newRoom(allChanges)
			var runs atomic.Int32
			a.Gateway = oneReply{reply: reply + "\n", runs: &runs}
			room := a.streams.roomFor(max(len(reply), smallChange+1))
			room.free.TryAcquire(int64(room.size))
			w := httptest.NewRecorder()
			go a.serveFollow(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil), &MethodCall{Method: &MethodView{Kind: kindQuery}})
			synctest.Wait()
			if sent := strings.Contains(w.Body.String(), "data:"); sent != (size < smallChange) {
				t.Errorf("%d bytes without room: sent is %v", size, sent)
			}
			room.free.Release(int64(room.size))
			synctest.Wait()
			if !strings.HasSuffix(w.Body.String(), "\n\ndata: "+reply+"\n\n") || !room.free.TryAcquire(int64(room.size)) {
				t.Errorf("%d bytes with room: not sent, or the room is not given back", size)
			}
			if kept := runs.Load() == 1; kept != (size < smallChange) {
				t.Errorf("%d bytes: the query ran %d times", size, runs.Load())
			}
		})
	}
}
