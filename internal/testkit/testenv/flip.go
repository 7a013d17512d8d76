package testenv

import (
	"os"
	"testing"
)

// PageSize is the unit of FlipBit.
const PageSize = 4096

// FlipBit inverts a random bit in a page of a file. It returns false if the file ends before that bit.
func FlipBit(t testing.TB, path string, page int) bool {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() //nolint:errcheck // WriteAt has reported any failure
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	at := int64(page)*PageSize + Rand(t).Int64N(PageSize)
	b := make([]byte, 1)
	if at >= info.Size() {
		return false
	}
	if _, err = f.ReadAt(b, at); err == nil {
		b[0] ^= 1 << Rand(t).IntN(8)
		_, err = f.WriteAt(b, at)
	}
	if err != nil {
		t.Fatal(err)
	}
	return true
}

// FlipEveryPage inverts a random bit in each page of a file.
func FlipEveryPage(t testing.TB, path string) {
	t.Helper()
	for page := 0; FlipBit(t, path, page); {
		page++
	}
}
