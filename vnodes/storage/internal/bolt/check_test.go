package bolt

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"
)

// countedReader counts the reads of a file, and their bytes.
type countedReader struct {
	io.ReaderAt
	reads, bytes int
}

func (c *countedReader) ReadAt(b []byte, at int64) (int, error) {
	c.reads, c.bytes = c.reads+1, c.bytes+len(b)
	return c.ReaderAt.ReadAt(b, at)
}

func TestReadAhead(t *testing.T) {
	const pageSize, pages = 4096, 1000
	content := make([]byte, pages*pageSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	readAll := func(page func(i int) int) *countedReader {
		file := &countedReader{ReaderAt: bytes.NewReader(content)}
		a, b := readAhead{r: file}, make([]byte, pageSize)
		for i := range pages {
			at := page(i) * pageSize
			if n, err := a.ReadAt(b, int64(at)); n != pageSize || err != nil || !bytes.Equal(b, content[at:][:pageSize]) {
				t.Fatalf("at %d: %d bytes, %v", at, n, err)
			}
		}
		if _, err := a.ReadAt(b, int64(len(content)-1)); err == nil {
			t.Error("a read beyond the end succeeds")
		}
		return file
	}
	if file := readAll(func(i int) int { return i }); file.reads > pages/20 {
		t.Errorf("%d reads for %d pages in sequence", file.reads, pages)
	}
	if file := readAll(func(i int) int { return i * 7 % pages }); file.bytes > len(content)+3*pageSize {
		t.Errorf("%d bytes were read for %d scattered ones", file.bytes, len(content))
	}
}
