package workload

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/metadata/ring"
)

// parseHistory makes an object with the keys a and b from calls that follow each other, separated by ";".
// A call is an optional door and steps, separated by ",". A step is "verb key [arg]" and then "=result", "?" for
// an unknown outcome, or "!" for a failure. "feed key event value" is a change that the watcher got.
func parseHistory(text string) *object {
	doors := map[string]*door{"tx": goTransact, "writer": writingSession, "reader": readingSession}
	o := &object{keys: []string{"a", "b"}, changes: map[string][]change{}}
	for i, line := range strings.Split(text, ";") {
		c := &Call{Began: time.Duration(2*i + 1), Ended: time.Duration(2*i + 2), door: respPipeline, done: true}
		if name, rest, ok := strings.Cut(line, ":"); ok {
			c.door, line = doors[strings.TrimSpace(name)], rest
		}
		for part := range strings.SplitSeq(line, ",") {
			part, result, _ := strings.Cut(part, "=")
			err := map[byte]error{'?': client.ErrMaybe, '!': client.ErrUnavailable}[part[len(part)-1]]
			words := append(strings.Fields(strings.TrimRight(part, "?!")), "", "")
			if words[0] == "feed" {
				o.changes[words[1]] = append(o.changes[words[1]], change{words[2], words[3]})
				continue
			}
			c.steps, c.replies = append(c.steps, step{verb: verb(words[0]), key: words[1], arg: words[2]}), append(c.replies, reply{result, err})
		}
		if c.steps != nil {
			o.calls = append(o.calls, c)
		}
	}
	return o
}

func TestChecks(t *testing.T) {
	for _, c := range []struct {
		name          string
		check         func(*object) error
		history, want string
	}{
		{"maybe, never", checkLinearizable, "add a 5?; get a", ""},
		{"maybe, late", checkLinearizable, "add a 5?; get a; get a=5", ""},
		{"maybe, twice", checkLinearizable, "add a 5?; get a=10", `get a = "10"`},
		{"failed, with an effect", checkLinearizable, "set a 5!; get a=5", "not linearizable"},
		{"stale read", checkLinearizable, "add a 5=5; get a; get a=5", `get a = ""`},
		{"swapped twice", checkLinearizable, "swap a 1=1; swap a 2=1", "swap a 2"},
		{"taken twice", checkLinearizable, "set a 5; take a=5; take a=5", "take a"},
		{"half a pipeline", checkLinearizable, "append a 1?, append b 2?; get a=1; get b", ""},
		{"half a transaction", checkLinearizable, "tx: append a 1?, append b 2?; get a=1; get b", "get b"},

		{"maybe, seen and not", checkRegular, "set a 1; set a 2?; get a=2; get a=1", ""},
		{"stale read", checkRegular, "set a 1; set a 2; get a=1", "stale"},
		{"false not found", checkRegular, "set a 1; get a", "not_found"},
		{"delete that finds nothing", checkRegular, "set a 1; take a", "not_found"},
		{"deleted key is back", checkRegular, "set a 1; take a=1; get a=1", "resurrected"},
		{"failed, with an effect", checkRegular, "set a 1!; get a=1", "phantom"},
		{"whole transaction", checkWhole, "tx: set a 1?, set b 2?; get a=1, get b=2", ""},
		{"half a transaction", checkWhole, "tx: set a 1?, set b 2?; get a=1, get b", "a part"},
		{"torn read", checkWhole, "tx: set a 1, set b 2; get a=1, get b", "not_found"},

		{"set", checkSet, "insert a 1; insert a 12?; get a=1@x; get a=1@x 12@y", ""},
		{"lost word", checkSet, "insert a 1; insert a 12; get a=12@x", "lacks"},
		{"word added twice", checkSet, "insert a 1?; get a=1@x 1@y", "twice"},
		{"failed, with an effect", checkSet, "insert a 1!; get a=1", "failed"},

		{"lagging reader", checkSessions, "writer: set a 1; writer: set a 2; reader: get a=1; writer: take a=2; reader: get a", ""},
		{"own write missed", checkSessions, "writer: set a 1; writer: set a 2; writer: get a=1", "must be"},
		{"reader goes back", checkSessions, "writer: set a 1; writer: set a 2?; reader: get a=2; reader: get a=1", "must be"},

		{"lock", checkLocks, "lock a=1; lock a; unlock a 1=1; lock a=2", ""},
		{"two holders", checkLocks, "lock a=1; lock a=2", "at once"},
		{"fence falls", checkLocks, "lock a=2; unlock a 2=1; lock a=1", "does not rise"},
		{"lock lost", checkLocks, "lock a=1; unlock a 1", "lost"},

		{"feed", checkChanges, "add a 1=1, take b; set a 5?; feed a incrby 1, feed a set 5; get a=5, get b", ""},
		{"same value again", checkChanges, "add a 1=1, set a 1; feed a incrby 1, feed a set 1; get a=1, get b", ""},
		{"changes merged", checkChanges, "add a 1=1, add a 2=3; feed a incrby 3; get a=3, get b", "goes on"},
		{"wrong event", checkChanges, "add a 1=1; feed a set 1; get a=1, get b", "goes on"},
		{"change repeated", checkChanges, "set a 1; feed a set 1, feed a set 1; get a=1, get b", "no write explains"},
		{"maybe, not in the feed", checkChanges, "set a 1?; get a=1, get b", "leaves"},
	} {
		err := c.check(parseHistory(c.history))
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s (%s): got %v, want %q", c.name, c.history, err, c.want)
		}
	}
}

func TestListingAsReads(t *testing.T) {
	r, l := &request{steps: []step{{verb: get, key: "a"}, {verb: get, key: "b"}}}, listing{}
	l.add(7, []byte("a"), []byte("1"))
	if got := l.answer(r, true, nil); got[0] != (reply{value: "1"}) || got[1] != (reply{}) {
		t.Errorf("a complete listing reads as %v", got)
	}
	if got := l.answer(r, false, []ring.Partition{7}); got[0].err == nil || got[1].err == nil {
		t.Errorf("a listing that misses the key's partition reads as %v", got)
	}
	l.add(7, []byte("a"), []byte("1"))
	if got := l.answer(r, false, []ring.Partition{8}); got[0] != (reply{value: "listed twice"}) {
		t.Errorf("a listing with a duplicate reads as %v", got)
	}
}
