package idempotency

import (
	"strings"
	"testing"
)

func TestWrapAndUnwrap(t *testing.T) {
	const body = "\x03bid{}"
	for _, want := range []string{"", "k", strings.Repeat("k", maxKey)} {
		wrapped, err := Wrap(want, []byte(body))
		if key, inner, ok := Unwrap(wrapped); err != nil || string(key) != want || string(inner) != body || ok != (want != "") {
			t.Errorf("key %q comes back as %q, %q, %v, %v", want, key, inner, ok, err)
		}
	}
	if _, err := Wrap(strings.Repeat("k", maxKey+1), nil); err == nil {
		t.Error("a key that is too long was taken")
	}
	if _, inner, ok := Unwrap([]byte(marker + "\x05ab")); ok || len(inner) != 6 {
		t.Errorf("a truncated key: %q, %v", inner, ok)
	}
}
