package taskcall

import (
	"testing"
	"time"
)

func TestStoredOptionsReadBack(t *testing.T) {
	const stored = "\x02\x04\x06\x08\x0a\x0c\x0e\x10\x80\x80\x80\x80\x80\x80\x80\xf8\x7f"
	o := Options{Timeout: 1, Heartbeat: 2, Within: 3, Deadline: time.UnixMicro(4), Retry: Retry{Tries: 5, For: 6, MaxPause: 7, FirstPause: 8, Factor: 1.5}}
	if got := string(o.Encode()); got != stored {
		t.Errorf("the stored form is %q", got)
	}
	if got := ParseOptions([]byte(stored + "\x02")); got != o {
		t.Errorf("with a later release's number, it reads as %+v", got)
	}
	if got := ParseOptions(nil); got != (Options{}) {
		t.Errorf("no options read as %+v", got)
	}
}
