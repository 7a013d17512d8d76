package kvline

import (
	"bytes"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func TestWhatAnExportWritesIsPlain(t *testing.T) {
	for _, value := range []string{"", "v", "ä", `{"a":"b\c"} and some more text` + "\n", "\xff\x00"} {
		for _, expires := range []time.Time{{}, time.UnixMilli(1_900_000_000_123).UTC()} {
			b, err := (&codec.Line{Bucket: codec.Text("b"), Key: codec.Text("k"), Value: new(codec.Text(value)), Expires: codec.LineTime{Time: expires}}).Encode()
			line, ok := parsePlain(bytes.TrimSpace(b))
			if err != nil || !ok || string(*line.Value) != value || !line.Expires.Equal(expires) {
				t.Errorf("%s: %+v, plain: %v, %v", b, line, ok, err)
			}
		}
	}
}

// Whatever parsePlain takes, the general parser takes with the same meaning.
func FuzzPlainLines(f *testing.F) {
	for _, value := range []string{
		`"v"`, `""`, `"\"\\\/\b\f\n\r\t"`, `"\u00e4"`, `"\x"`, "\"\t\"", "\"\xe9\"", `"v`, `"v\`, `1`, `null`, `{"base64":"/w=="}`, `{"base64":"/w"}`,
		`{"base64":""}`, `{"base64":"/w==","x":1}`, `"v","value":"w"`, `"v","expires":"2030-01-02T03:04:05.678+01:00"`, `"v","expires":"soon"`,
		`"v","expires":"2030-01-02T03:04:05Z`, `"v"} {`,
	} {
		f.Add([]byte(`{"bucket":"b","key":"k","value":` + value + `}`))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, ok := parsePlain(b)
		if !ok {
			return
		}
		var want codec.Line
		if err := document.Line(b, &want); err != nil {
			t.Fatalf("%q is taken, and should give: %v", b, err)
		}
		if !bytes.Equal(got.Bucket, want.Bucket) || !bytes.Equal(got.Key, want.Key) || !bytes.Equal(*got.Value, *want.Value) || !got.Expires.Equal(want.Expires.Time) {
			t.Fatalf("%q: %+v, want %+v", b, got, want)
		}
	})
}
