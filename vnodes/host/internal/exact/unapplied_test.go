package exact

import (
	"testing"

	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// entriesOf returns an entry for each letter of keys, which writes size bytes under that letter.
func entriesOf(term uint64, keys string, size int) (all []consensus.Entry) {
	for _, key := range []byte(keys) {
		w := storage.Write{Key: []byte{key}, Record: vnodes.Record{Stamp: vnodes.Stamp{Time: term}, Value: make([]byte, size)}}
		all = append(all, consensus.Entry{Term: term, Data: entryData(outcome{}, []storage.Write{w})})
	}
	return all
}

func TestOverlayFollowsTheLog(t *testing.T) {
	var u unapplied
	valve := new(pressure.Valve)
	expect := func(o overlay.Overlay, want string) {
		t.Helper()
		var keys []byte
		for i := range o {
			keys = append(keys, o[i].Key()...)
		}
		if string(keys) != want || u.backlog != u.overlay.Size() {
			t.Fatalf("the keys are %q, want %q; %d of %d bytes are counted", keys, want, u.backlog, u.overlay.Size())
		}
	}
	follow := func(from uint64, entries []consensus.Entry, want string) {
		t.Helper()
		if err := u.follow(from, entries, valve); err != nil {
			t.Fatal(err)
		}
		expect(u.overlay, want)
	}
	follow(1, entriesOf(1, "ab", 1), "ab")
	follow(2, entriesOf(1, "bc", 1), "abc")
	ofReader := u.overlay
	follow(2, entriesOf(2, "x", maxUncommitted), "ax")
	expect(ofReader, "abc")
	if !u.full(1) || u.full(2) {
		t.Errorf("full before the commit of a large entry: %v; after it: %v", u.full(1), u.full(2))
	}
	u.trim(1, valve)
	expect(u.overlay, "x")
	u.trim(2, valve)
	if u.overlay != nil || u.logged.Load() != 0 {
		t.Error("something is left after all was applied")
	}
}
