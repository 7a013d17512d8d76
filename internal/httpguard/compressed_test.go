package httpguard

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func gzipped(plain []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	w.Write(plain)
	w.Close()
	return b.Bytes()
}

func deflated(plain []byte, level int) []byte {
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, level)
	w.Write(plain)
	w.Close()
	return b.Bytes()
}

// decompress also returns how many bytes of the body were read.
func decompress(coding string, body []byte) (plain []byte, read int, err error) {
	sent := bytes.NewReader(body)
	r := httptest.NewRequest(http.MethodPut, "/", sent)
	r.Header.Set("Content-Encoding", coding)
	plain, err = io.ReadAll(Decompressed(httptest.NewRecorder(), r).Body)
	return plain, len(body) - sent.Len(), err
}

func hasCode(err error, code wire.Code) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && e.Code == code
}

func noise(t *testing.T) func(n int) []byte {
	random := testenv.Rand(t)
	return func(n int) []byte {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte(random.Uint32())
		}
		return b
	}
}

func TestEachLayerIsBounded(t *testing.T) {
	testenv.Long(t)
	members := bytes.Repeat(gzipped(nil), 50_000)
	blocks := bytes.Repeat([]byte{0, 0, 0, 0xff, 0xff}, 200_000)
	sparse := slices.Concat(bytes.Repeat(gzipped(nil), 100), gzipped([]byte("x")))
	tables, _ := hex.DecodeString("04c081000000000090ff6b100007020000000040feaf41001c080000000000f9bf060170200000000000e4ff1a") // four empty blocks, with Huffman tables
	afterZeros := slices.Concat(gzipped(make([]byte, 1<<20)), gzipped(nil)[:10], bytes.Repeat(tables, 150_000))
	for name, c := range map[string]struct {
		coding string
		body   []byte
		most   int // that may be read of it
	}{
		"empty members":              {"gzip", members, 300 << 10},
		"empty blocks":               {"gzip", slices.Concat(gzipped(nil)[:10], blocks), 300 << 10},
		"empty blocks in zlib":       {"deflate", slices.Concat([]byte{0x78, 0x9c}, blocks), 300 << 10},
		"empty blocks without zlib":  {"deflate", blocks, 300 << 10},
		"a byte now and then":        {"gzip", bytes.Repeat(sparse, 500), 300 << 10},
		"a member for each byte":     {"gzip", bytes.Repeat(gzipped([]byte("x")), 400_000), 9 << 20},
		"empty members, inner layer": {"gzip, gzip", bytes.Repeat(gzipped(members), 20), 8 << 10},
		"tables, inner layer":        {"gzip, gzip", gzipped(afterZeros), 8 << 10},
		"empty members, outer layer": {"gzip, gzip", members, 300 << 10},
	} {
		if _, read, err := decompress(c.coding, c.body); !hasCode(err, wire.TooLarge) || read > c.most {
			t.Errorf("%s: after %d of %d bytes: %v", name, read, len(c.body), err)
		}
	}
}

func TestWastefulSendersAreServed(t *testing.T) {
	testenv.Long(t)
	var flushed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&flushed, gzip.BestSpeed)
	for range 100_000 {
		w.Write([]byte("x"))
		w.Flush()
	}
	w.Close()
	var stored bytes.Buffer
	w, _ = gzip.NewWriterLevel(&stored, gzip.NoCompression)
	w.Write(make([]byte, 8<<20))
	w.Close()
	exes := bytes.Repeat([]byte("x"), 100_000)
	random := noise(t)(1 << 20)
	for name, c := range map[string]struct{ body, want []byte }{
		"a flush for each byte":  {flushed.Bytes(), exes},
		"a member for each byte": {bytes.Repeat(gzipped([]byte("x")), len(exes)), exes},
		"not compressed":         {stored.Bytes(), make([]byte, 8<<20)},
		"incompressible":         {gzipped(random), random},
	} {
		for coding, body := range map[string][]byte{"gzip": c.body, "gzip, gzip": gzipped(c.body)} {
			if got, _, err := decompress(coding, body); err != nil || !bytes.Equal(got, c.want) {
				t.Errorf("%s, %s: %d of %d bytes: %v", name, coding, len(got), len(c.want), err)
			}
		}
	}
}

// Regular content is coded regularly, so a second compression shrinks it many times more.
func TestRegularContentMayBeCompressedTwice(t *testing.T) {
	testenv.Long(t)
	compress := func(plain []byte) []byte {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		w.Write(plain)
		w.Close()
		return b.Bytes()
	}
	for format, size := range map[string]int{"%d\n": 2 << 20, `{"id":%d,"name":"user","active":true}`: 8 << 20} {
		var plain []byte
		for i := 0; len(plain) < size; i++ {
			plain = fmt.Appendf(plain, format, i)
		}
		if got, _, err := decompress("gzip, gzip", compress(compress(plain))); err != nil || !bytes.Equal(got, plain) {
			t.Errorf("%q: %d of %d bytes: %v", format, len(got), len(plain), err)
		}
	}
}

func TestThirdLayerIsRefused(t *testing.T) {
	for _, layers := range []int{3, 4, 5000} {
		coding := strings.Repeat("gzip,", layers)
		body := []byte("plain")
		for range 3 { // a proxy has undone the others
			if got, _, err := decompress(coding, body); err != nil || string(got) != "plain" {
				t.Errorf("%d layers: %q, %v", layers, got, err)
			}
			body = gzipped(body)
		}
		if _, _, err := decompress(coding, body); !hasCode(err, wire.BadRequest) {
			t.Errorf("%d layers: %v", layers, err)
		}
	}
}

func TestDeflateWithoutZlib(t *testing.T) {
	testenv.Long(t)
	random := noise(t)
	var lines []byte
	for i := range 5000 {
		lines = fmt.Appendf(lines, "{\"key\":\"k%d\"}\n", i*i)
	}
	for _, plain := range [][]byte{nil, []byte("x"), lines[:100], lines, random(501), random(502), random(503), random(70_000), make([]byte, 1<<20)} {
		for _, level := range []int{flate.HuffmanOnly, flate.NoCompression, flate.BestSpeed, flate.BestCompression} {
			body := deflated(plain, level)
			if got, _, err := decompress("deflate", body); err != nil || !bytes.Equal(got, plain) {
				t.Errorf("%d bytes at level %d: %d bytes, %v", len(plain), level, len(got), err)
			}
			if len(body) < 200 {
				continue
			}
			for _, broken := range [][]byte{body[:len(body)-3], slices.Concat(body, []byte("more"))} {
				if _, _, err := decompress("deflate", broken); !hasCode(err, wire.BadRequest) {
					t.Errorf("%d bytes at level %d, %d of %d sent: %v", len(plain), level, len(broken), len(body), err)
				}
			}
		}
	}
	for name, body := range map[string][]byte{"from zlib itself": []byte("\xcb\x48\xcd\xc9\xc9\x07\x00"), "gzip": gzipped([]byte("hello"))} {
		if got, _, err := decompress("deflate", body); err != nil || string(got) != "hello" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// A proxy may have decompressed a body, and left the header. Much text begins as a stream of deflate does.
func TestPlainBodyIsNotTakenForDeflate(t *testing.T) {
	testenv.Long(t)
	bodies := []string{
		"{}", `{"a":1}`, "so  ", "{\n0", strings.Repeat("é", 1000), "k" + strings.Repeat("é", 1000), string(make([]byte, 1000)),
		"\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR", "\x0a\x03abc\x10\x01", "\x03", "\x00\x00\x00\x01",
	}
	for c := ' '; c <= '~'; c++ {
		bodies = append(bodies, strings.Repeat(string(c), 200), strings.Repeat(string(c), 2000), "{"+string(c)+" ", "c"+string(c)+"@")
	}
	for _, body := range bodies {
		if got, _, err := decompress("deflate", []byte(body)); err != nil || string(got) != body {
			t.Errorf("%.20q: %.20q, %v", body, got, err)
		}
	}
}
