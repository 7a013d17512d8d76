package wire

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"testing"
	"testing/iotest"
)

// What a queue gathers in batches is read as the same frames in the same order, whatever is
// written of it at a time, and also what does not go into a batch.
func TestBatches(t *testing.T) {
	draw := rand.New(rand.NewPCG(3, 4))
	q := Queue{Batches: true}
	var sent []byte
	var want []Frame
	for i := range 3000 {
		h := Header{
			Kind: KindRequest, Op: OpEffect, ID: uint64(i), Cluster: 7, Service: 8, Partition: uint16(i), Slot: 2,
			Flags: FlagFresh, TimeoutMS: uint32(i), Gen: uint64(i) << 10, Epoch: 9, Sent: math.MaxUint32 - uint32(i),
		}
		var body []byte
		switch draw.IntN(12) {
		case 0:
			h.Kind, h.Code = KindReply, Superseded
		case 1:
			h.Epoch++
		case 2:
			h.Gen = math.MaxUint32 + 1
		case 3:
			h.ID = draw.Uint64()
		case 4:
			h.Trace = sampled
		case 5:
			h.Kind = KindChunk
		case 6:
			body = make([]byte, shortBody+1)
		case 7:
			body = make([]byte, sharedBody)
		default:
			body = bytes.Repeat([]byte{byte(i)}, draw.IntN(shortBody))
		}
		if len(body) == 0 {
			body = nil
		}
		want = append(want, Frame{h, body})
		q.Share(&h, body)
		if draw.IntN(40) == 0 {
			before := len(sent)
			for _, p := range q.Pieces() {
				sent = append(sent, p...)
			}
			if n := len(sent) - before; q.Len() != n {
				t.Fatalf("%d bytes are to be written, not %d", n, q.Len())
			}
			q.Reset(1 << 20)
		}
	}
	for _, p := range q.Pieces() {
		sent = append(sent, p...)
	}
	r := NewReader(iotest.HalfReader(bytes.NewReader(sent)), MaxBody)
	for i, w := range want {
		f, err := r.Read()
		if err != nil {
			t.Fatalf("frame %d: %v", i, err)
		}
		if (f.Trace == nil) != (w.Trace == nil) || !bytes.Equal(f.Body, w.Body) {
			t.Fatalf("frame %d: %+v, want %+v", i, f, w)
		}
		if f.Trace, w.Trace = nil, nil; f.Header != w.Header {
			t.Fatalf("frame %d: %+v, want %+v", i, f.Header, w.Header)
		}
	}
	if _, err := r.Read(); err != io.EOF {
		t.Fatal(err)
	}
}

// Who does not know batches gets none.
func TestNoBatches(t *testing.T) {
	var q Queue
	h := Header{Kind: KindRequest, Op: OpRead}
	q.Append(&h, nil)
	if got := q.Pieces()[0]; !bytes.Equal(got, AppendFrame(nil, &h, nil)) {
		t.Errorf("% x", got)
	}
}

// A batch that is not what it says ends the connection: its checksum is right, so whoever sent it is wrong.
func TestBrokenBatches(t *testing.T) {
	frame := make([]byte, shortHeader)
	frame[7] = 1
	if _, err := NewReader(bytes.NewReader(AppendFrame(nil, &Header{Kind: KindBatch}, make([]byte, maxBatch+1))), MaxBody).Read(); !errors.Is(err, ErrTooLong) {
		t.Errorf("too long: %v", err)
	}
	for name, body := range map[string][]byte{"empty": nil, "half a header": frame[:20], "no body": frame, "something behind": append(frame, 0, 0)} {
		r := NewReader(bytes.NewReader(AppendFrame(nil, &Header{Kind: KindBatch, Op: Op(KindRequest)}, body)), MaxBody)
		_, err := r.Read()
		if name == "something behind" {
			if err != nil {
				t.Fatal(err)
			}
			_, err = r.Read()
		}
		if !errors.Is(err, ErrBatch) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func BenchmarkFrames(b *testing.B) {
	body := make([]byte, 150)
	for name, batches := range map[string]bool{"alone": false, "batches": true} {
		b.Run(name, func(b *testing.B) {
			q := Queue{Batches: batches}
			var sent bytes.Buffer
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				h := Header{Kind: KindRequest, Op: OpEffect, ID: uint64(i)}
				if q.Append(&h, body); i%16 < 15 {
					continue
				}
				sent.Reset()
				for _, p := range q.Pieces() {
					sent.Write(p)
				}
				q.Reset(1 << 20)
				r := Reader{r: &sent, maxBody: MaxBody, eager: eagerBody, buf: make([]byte, 4<<10)}
				for range 16 {
					if _, err := r.Read(); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
