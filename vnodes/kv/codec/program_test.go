package codec

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/document"
)

// Whatever a decoder accepts survives being encoded again.
func FuzzProgram(f *testing.F) {
	k := []byte("key")
	for _, b := range [][]byte{
		AppendProgram(nil, &Program{Strict: true, Watches: []Watch{{k, wire.Stamp{Time: 7}, true}}, Steps: []Step{NewStep("set", k, nil)}}),
		AppendReply(nil, &Reply{Kind: ReplyMap, Items: []Reply{{Kind: ReplyBulk, Bytes: k}, {Kind: ReplyInt, Int: -1}}}),
		AppendHash(nil, Hash{{k, k}}),
	} {
		for n := range len(b) + 1 {
			f.Add(b[:n])
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		reencodes(t, b, ParseProgram, AppendProgram)
		reencodes(t, b, ParseReply, AppendReply)
		reencodes(t, b, ParseHash, func(dst []byte, h *Hash) []byte { return AppendHash(dst, *h) })
	})
}

func reencodes[T any](t *testing.T, b []byte, parse func([]byte) (T, error), encode func([]byte, *T) []byte) {
	if v, err := parse(b); err == nil {
		if again, err := parse(encode(nil, &v)); err != nil || !reflect.DeepEqual(v, again) {
			t.Errorf("%+v became %+v, %v", v, again, err)
		}
	}
}

func TestLineOfHash(t *testing.T) {
	h := Hash{{[]byte("z"), []byte("1")}, {[]byte("Z"), []byte{0xff}}}
	value := AppendEnvelope(nil, &Envelope{Expires: 5000, Value: AppendHash(nil, h), Hash: true})
	line, _, err := LineOf(&wire.Item{Key: RecordKey("b", []byte("k")), Value: value}, time.UnixMilli(1))
	b, _ := line.Encode()
	if want := `{"bucket":"b","key":"k","hash":{"z":"1","Z":{"base64":"/w=="}},"expires":"1970-01-01T00:00:05Z"}` + "\n"; err != nil || string(b) != want {
		t.Fatalf("%s, %v", b, err)
	}
	var read Line
	if err := document.Line(b, &read); err != nil || !reflect.DeepEqual(read.Hash, h) {
		t.Errorf("%q, %v", read.Hash, err)
	}
}

func TestProgramOfEmptyArgumentsIsBounded(t *testing.T) {
	p := Program{Steps: []Step{make(Step, maxArguments), make(Step, 1)}}
	if _, err := ParseProgram(AppendProgram(nil, &p)); !errors.Is(err, &wire.Error{Code: wire.TooLarge}) {
		t.Errorf("got %v, want too_large", err)
	}
}
