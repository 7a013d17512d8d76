package wire

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestReaderKeepsToBudget: long bodies for which there is no memory are skipped, whole and checked; what follows them
// is read as ever, and all that was taken is given back by who has read it, or by the reader if it fails.
func TestReaderKeepsToBudget(t *testing.T) {
	testenv.Long(t)
	rng := rand.New(rand.NewPCG(1, 2))
	for range 40 {
		b := &room{left: 1 << 20}
		var stream []byte
		var sizes []int
		for id := range 12 {
			n := rng.IntN(900) * 1000
			if rng.IntN(2) == 0 {
				n = rng.IntN(LongBody + 2)
			}
			sizes = append(sizes, n)
			body := bytes.Repeat([]byte{byte(id)}, n)
			stream = AppendFrame(stream, &Header{Kind: KindRequest, ID: uint64(id)}, body)
		}
		r := NewReader(&pieces{stream, rng}, MaxBody)
		r.Limit(b)
		held := 0
		for id, n := range sizes {
			f, err := r.Read()
			if err != nil || f.ID != uint64(id) {
				t.Fatalf("frame %d of %d bytes: %d, %v", id, n, f.ID, err)
			}
			took, ok := r.Held()
			switch {
			case ok && (len(f.Body) != n || n > 0 && (f.Body[0] != byte(id) || f.Body[n-1] != byte(id))):
				t.Fatalf("frame %d has %d bytes, want %d", id, len(f.Body), n)
			case ok && n > LongBody && took != n, ok && n <= LongBody && took != 0:
				t.Fatalf("frame %d of %d bytes holds %d", id, n, took)
			case !ok && (took != 0 || f.Body != nil || held+n <= 1<<20):
				t.Fatalf("frame %d of %d bytes was refused while %d were held", id, n, held)
			}
			held += took
			if 1<<20-b.left != held {
				t.Fatalf("%d bytes are taken, %d held", 1<<20-b.left, held)
			}
			if rng.IntN(2) == 0 {
				b.Give(held)
				held = 0
			}
		}
		if _, err := r.Read(); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		r = NewReader(&pieces{stream[:rng.IntN(len(stream))], rng}, MaxBody)
		r.Limit(b)
		for {
			if _, err := r.Read(); err != nil {
				break
			}
			took, _ := r.Held()
			b.Give(took)
		}
		if 1<<20-b.left != held {
			t.Fatalf("a stream that broke keeps %d bytes", 1<<20-b.left-held)
		}
	}
}

// pieces is read as many bytes at a time as chance will have it.
type pieces struct {
	b   []byte
	rng *rand.Rand
}

func (p *pieces) Read(b []byte) (int, error) {
	if len(p.b) == 0 {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), 1+p.rng.IntN(200_000))], p.b)
	p.b = p.b[n:]
	return n, nil
}

// room is a Budget with so many bytes left.
type room struct{ left int }

func (r *room) Take(n int) bool {
	if n > r.left {
		return false
	}
	r.left -= n
	return true
}

func (r *room) Give(n int) { r.left += n }
