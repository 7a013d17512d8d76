package wire

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// What is written of a queue, a bit at a time while frames come, are the frames one after the
// other, short and long ones, with traces and without; and so when the queue is used again.
func TestQueue(t *testing.T) {
	testenv.Long(t)
	draw := rand.New(rand.NewPCG(1, 2))
	var q Queue
	for range 50 {
		var want, got []byte
		for range 30 {
			body := bytes.Repeat([]byte{byte(draw.Uint32())}, draw.IntN(2)*sharedBody+draw.IntN(100))
			h := Header{Kind: KindReply, ID: draw.Uint64()}
			if draw.IntN(3) == 0 {
				h.Trace = &Trace{Flags: 1}
			}
			want = AppendFrame(want, &h, body)
			if draw.IntN(3) == 0 {
				q.Append(&h, body)
				clear(body) // it was copied
			} else if q.Share(&h, body) != (len(body) >= sharedBody) {
				t.Fatalf("body of %d bytes", len(body))
			}
			if whole := slices.Concat(q.Pieces()...); draw.IntN(2) == 0 {
				n := draw.IntN(len(whole) + 1)
				got = append(got, whole[:n]...)
				q.Skip(n)
			}
			if q.Len() != len(want)-len(got) {
				t.Fatalf("%d bytes of %d are left", q.Len(), len(want)-len(got))
			}
		}
		if got = append(got, slices.Concat(q.Pieces()...)...); !bytes.Equal(got, want) {
			t.Fatal("something else was written")
		}
		q.Skip(q.Len())
		q.Reset(4 << 10)
		if q.Len() != 0 || len(q.Pieces()) != 0 || cap(q.short) > 4<<10 {
			t.Fatalf("%d bytes and %d of memory after a reset", q.Len(), cap(q.short))
		}
	}
}
