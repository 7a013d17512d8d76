package resp

import (
	"bufio"
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/ringcore/ringcore/internal/memory"
)

func FuzzRESPReader(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nGET\r\n$1\r\na\r\n"))
	f.Add([]byte("SET a \"x\\x41\"\r\n"))
	f.Add([]byte("*1\r\n$9223372036854775807\r\n"))
	f.Add([]byte("*4\r\n$3\r\nSET\r\n$0\r\n\r\n$02\r\n\r\n\r\n$100\r\n" + strings.Repeat("v", 100) + "\r\n*1\n$1\nx\r\n*1\r\n$1\r\nxy\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		whole, slow := readArguments(bytes.NewReader(b)), readArguments(iotest.OneByteReader(bytes.NewReader(b)))
		if total := len(bytes.Join(whole, nil)); total > len(b) {
			t.Fatalf("%d bytes of arguments out of %d", total, len(b))
		}
		if len(b) < shortCommand && !slices.EqualFunc(whole, slow, bytes.Equal) { // a longer one may be refused
			t.Fatalf("%q at once, %q byte by byte", whole, slow)
		}
	})
}

// readArguments returns the arguments of all commands before the first error.
func readArguments(from io.Reader) (all [][]byte) {
	account := memory.NewAccount(memory.NewBudget(0))
	in := reader{r: bufio.NewReaderSize(from, MaxInline), reserve: account.Grow, release: account.Shrink}
	for {
		_, _ = in.r.Peek(1)
		args, err := in.command(new(buffer))
		if err != nil {
			return all
		}
		all = append(all, args...)
		account.Release()
	}
}
