package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"math"
	"testing"
	"testing/iotest"
)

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

// olderBatch is what an older version wrote for the two frames of TestBatchOfAnOlderPeer.
const olderBatch = "01050100000000340000000000000005000000070000000800000000000000000000000000000000000000000000000900000000000000000000000002901e0510000202012c000400000000ffffffff000003e800100000626f6479110d000000000000fffffffe000000000000000000000000"

func TestBatchOfAnOlderPeer(t *testing.T) {
	first := Header{
		Kind: KindRequest, Op: OpEffect, ID: 5, Cluster: 7, Service: 8, Partition: 300, Slot: 2,
		Flags: FlagFresh, TimeoutMS: 1000, Gen: 1 << 20, Epoch: 9, Sent: math.MaxUint32,
	}
	second := Header{Kind: KindRequest, Op: OpRead, Code: Superseded, ID: 3, Cluster: 7, Service: 8, Epoch: 9}
	alone := Header{Kind: KindChunk, ID: 6}
	sent, err := hex.DecodeString(olderBatch)
	if err != nil {
		t.Fatal(err)
	}
	r := NewReader(iotest.HalfReader(bytes.NewReader(AppendFrame(sent, &alone, nil))), MaxBody)
	for i, want := range []Frame{{first, []byte("body")}, {second, nil}, {alone, nil}} {
		if f, err := r.Read(); err != nil || f.Header != want.Header || !bytes.Equal(f.Body, want.Body) {
			t.Fatalf("frame %d: %+v, %v; want %+v", i, f, err, want)
		}
	}
	if _, err := r.Read(); err != io.EOF {
		t.Fatal(err)
	}
}
