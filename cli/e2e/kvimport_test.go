package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// importer runs kv import against a cluster that is a map.
type importer struct {
	t *testing.T
	f *fakeCluster
	e func(string) string
}

func newImporter(t *testing.T) *importer {
	f := &fakeCluster{}
	srv := newFakeAPI(f)
	t.Cleanup(srv.Close)
	return &importer{t, f, func(name string) string { return map[string]string{"RINGCORE_ENDPOINT": srv.URL}[name] }}
}

// values returns a copy: the server may still be handling requests of an interrupted import.
func (i *importer) values() map[string]string {
	i.f.mu.Lock()
	defer i.f.mu.Unlock()
	return maps.Clone(i.f.values)
}

func (i *importer) run(ctx context.Context, in io.Reader, args ...string) (code int, said string) {
	i.t.Helper()
	var out, errOut strings.Builder
	code = runWith(ctx, append([]string{"kv", "import"}, args...), base.Streams{In: in, Out: &out, Err: &errOut}, i.e)
	return code, out.String() + errOut.String()
}

// Lines that have one meaning are read, however they were saved.
func TestImportReadsWhatPeopleSave(t *testing.T) {
	const two = `{"bucket":"b","key":"1","value":"ä"}` + "\n" + `{"bucket":"b","key":"2","value":"v"}` + "\n"
	for _, c := range []struct {
		name, text string
		args       []string
	}{
		{"as exported", two, nil},
		{"byte order mark", "\ufeff" + two, nil},
		{"CRLF", strings.ReplaceAll(two, "\n", "\r\n"), nil},
		{"no line end, blank lines", "\n\n" + strings.ReplaceAll(strings.TrimSpace(two), "\n", "\n \n"), nil},
		{"no buckets", strings.ReplaceAll(two, `"bucket":"b",`, ""), []string{"--bucket", "b"}},
		{"the same key again and again", strings.Repeat(strings.ReplaceAll(two, "ä", "old"), 100) + two, nil},
	} {
		i := newImporter(t)
		code, said := i.run(t.Context(), strings.NewReader(c.text), c.args...)
		if want := map[string]string{"b 1": "ä", "b 2": "v"}; code != 0 || !maps.Equal(i.values(), want) {
			t.Errorf("%s: exit %d, %s%q", c.name, code, said, i.values())
		}
	}
}

// What is refused is named, and those before it are put.
func TestImportRefusesWithTheCause(t *testing.T) {
	const first = `{"bucket":"b","key":"1","value":"v"}` + "\n"
	for text, want := range map[string]string{
		first + "{\"bucket\":\"b\",\"key\":\"caf\xe9\",\"value\":\"v\"}": `line 2: byte 0xe9 is not UTF-8.*"base64"`,
		first + `{"bucket":"b","key":"caf\udce9","value":"v"}`:           `line 2: .*half a character.*"base64"`,
		first + `{"key":"2","value":"v"}`:                                `line 2: it names no bucket.*--bucket`,
		first + `{"bucket":"b","value":"v"}`:                             `line 2: it has no key`,
		first + `{"bucket":"b","key":"2"}`:                               `line 2: it has no value`,
		first + `{"bucket":"b","key":2,"value":"v"}`:                     `line 2: "key" is not valid: 2 is not text: write "2"`,
		first + `{"bucket":"b","key":"2","value":"v","value":"w"}`:       `line 2: the field "value" is there twice`,
		first + `{"bucket":"b","key":"2","value":"v","ttl":5}`:           `line 2: there is no field "ttl"`,
		first + `{"bucket":"b","key":"2","value":"v"},`:                  `line 2: there is a comma`,
		first + "\n// " + first:                                          `line 3: there is a comment`,
		first + "[\n" + first + "]":                                      `line 2: it is part of a list`,
		first + `{"bucket":"b","key":"2","val`:                           `line 2: the JSON ends in the middle`,
		first + "bucket,key,value":                                       `line 2: it is no JSON`,
	} {
		i := newImporter(t)
		code, said := i.run(t.Context(), strings.NewReader(text))
		if code != base.ExitUsage || !regexp.MustCompile("(?s)"+want).MatchString(said) || !strings.Contains(said, "--from-line "+want[5:6]) {
			t.Errorf("%q: exit %d, %s", text, code, said)
		}
		if want := map[string]string{"b 1": "v"}; !maps.Equal(i.values(), want) {
			t.Errorf("%q has left %q", text, i.values())
		}
	}
	i := newImporter(t)
	if code, said := i.run(t.Context(), strings.NewReader("\xff\xfe{\x00}\x00\n\x00")); code != base.ExitUsage || !strings.Contains(said, "UTF-16") {
		t.Errorf("UTF-16: exit %d, %s", code, said)
	}
}

// An import that is interrupted says from where to go on, and that loses nothing.
func TestInterruptedImportGoesOn(t *testing.T) {
	const keys = 500
	var text strings.Builder
	for n := range keys {
		fmt.Fprintf(&text, `{"bucket":"b","key":"%d","value":"v"}`+"\n", n)
	}
	i := newImporter(t)
	ctx, interrupt := context.WithCancel(t.Context())
	sent := text.String()[:text.Len()/2]
	half := io.MultiReader(strings.NewReader(sent), base.ReaderFunc(func([]byte) (int, error) {
		until(t, "some keys are put", func() error {
			if put := i.values(); len(put) < 200 || put["b 0"] == "" {
				return errors.New("not yet")
			}
			return nil
		})
		interrupt()
		<-ctx.Done()
		return 0, ctx.Err()
	}))
	code, said := i.run(ctx, half)
	_, rest, _ := strings.Cut(said, "--from-line ")
	line, err := strconv.Atoi(strings.Fields(rest + " none")[0])
	if code != base.ExitInterrupted || err != nil || line < 2 || line > strings.Count(sent, "\n")+1 {
		t.Fatalf("exit %d: %s", code, said)
	}
	for n := range line - 1 {
		if i.values()[fmt.Sprintf("b %d", n)] != "v" {
			t.Errorf("line %d is not put, and it would go on with line %d", n+1, line)
		}
	}
	if code, said := i.run(t.Context(), strings.NewReader(text.String()), "--from-line", strconv.Itoa(line)); code != 0 || len(i.values()) != keys {
		t.Errorf("exit %d, %d keys: %s", code, len(i.values()), said)
	}
}
