package jsoncodec

import "testing"

func TestUnescapeHTML(t *testing.T) {
	const escaped, want = `["\u003ca\u003e\u0026\n\\u003c\u2028","\\"]`, `["<a>&\n\\u003c\u2028","\\"]`
	if got := unescapeHTML([]byte(escaped)); string(got) != want {
		t.Errorf("%s, want %s", got, want)
	}
}
