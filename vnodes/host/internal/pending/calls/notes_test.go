package calls

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// These bytes are stored in released clusters, and must never change.
const (
	goldenParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	goldenTrace  = "\xff" + goldenParent + "01"
	goldenChain  = "\xffchain fedcba983f                                         "
	goldenClaim  = "\xfe00000000000000ab02"
	goldenLast   = "\xfe#ab 12c 21 YTsgYg==;"
	goldenLost   = "\xfe#worker 80000000000000ab 0;"
	goldenWait   = "\xfe#worker 0 493e0;"
	goldenState  = "\xfe#state YT0xOzI=;"
)

func taskRecord(notes string) []byte {
	return append(wire.AppendString([]byte("\x03\x02\x01n"), notes), "body"...)
}

func TestNotesKeepTheirReleasedBytes(t *testing.T) {
	trace := calltrace.First(wire.ParseTrace(goldenParent))
	withState := *trace
	withState.Parent.State = "a=1;2"
	chain := Chain{Root: 0xfedcba98, Rank: 63}
	claim := Claim{Token: 0xab, Interrupted: 2}
	last := LastCommand{Number: 300, Code: wire.ServiceError, Reply: "a; b"}
	for notes, c := range map[string]Call{
		"":                                      {},
		goldenTrace:                             {Trace: trace},
		goldenChain:                             {Chain: chain},
		goldenClaim:                             {Claim: claim},
		goldenClaim + goldenLast:                {Claim: claim, Last: last},
		goldenTrace + goldenLost + goldenState:  {Trace: &withState, LostTry: 1<<63 | 0xab},
		goldenClaim + goldenLast + goldenWait:   {Claim: claim, Last: last, WorkerTimeout: 5 * time.Minute},
		goldenClaim + "\xfe#worker 0 0 1f;":     {Claim: claim, Permit: 31},
		goldenTrace + goldenState:               {Trace: &withState},
		goldenTrace + goldenClaim + goldenState: {Trace: &withState, Claim: claim},

		goldenTrace + goldenChain + goldenClaim + goldenLast + goldenState: {Trace: &withState, Chain: chain, Claim: claim, Last: last},
	} {
		for _, lastError := range []string{"", "down; up"} {
			c.Lane, c.Owner, c.From = hidden.Tasks, hidden.Owner{Key: []byte("k")}, []byte("ab")
			c.Kind, c.Tries, c.Name, c.Error, c.Body = Task, 2, "n", lastError, []byte("body")
			want := taskRecord(notes + lastError)
			if got := c.Value(); string(got) != string(want) {
				t.Errorf("wrote %q, want %q", got, want)
			}
			got, err := Parse(c.RecordKey(), want)
			if err != nil || !reflect.DeepEqual(got, c) || ClaimOf(want) != c.Claim {
				t.Errorf("%q is read as %+v, want %+v: %v", want, got, c, err)
			}
		}
	}
}

func TestUnusableNotesAreSkipped(t *testing.T) {
	key := (&Call{Lane: hidden.Tasks}).RecordKey()
	for _, notes := range []string{
		strings.Replace(goldenTrace, "0af7", "zzzz", 1) + goldenState,
		strings.Replace(goldenChain, "fedc", "zzzz", 1),
		goldenLast, // without its claim
	} {
		c, err := Parse(key, taskRecord(notes+"down"))
		if err != nil || string(c.Value()) != string(taskRecord("down")) {
			t.Errorf("%q is read as %+v: %v", notes, c, err)
		}
	}
}

func TestFirstDueTimeIsStoredAndRelease7SkipsIt(t *testing.T) {
	const notes = goldenTrace + "\xfe#due 12c;" + goldenState + "down"
	var c Call
	rest := c.CutNotes([]byte(notes), recordNotes)
	if written := string(c.AppendNotes(nil, recordNotes)) + string(rest); c.Due() != 300 || written != notes {
		t.Errorf("read %+v, and wrote %q", c, written)
	}
	var old Call
	rest = old.CutNotes([]byte(notes), recordNotes&^firstDueNote)
	if string(rest) != "down" || !reflect.DeepEqual(old, Call{Trace: c.Trace}) {
		t.Errorf("without the note, read %+v and the error %q", old, rest)
	}
}

func TestRelease9SkipsALostTry(t *testing.T) {
	var old Call
	rest := old.CutNotes([]byte(goldenTrace+goldenLost+goldenState+"down"), recordNotes&^workerNote)
	if string(rest) != "down" || old.Trace.Parent.State == "" || !reflect.DeepEqual(old, Call{Trace: old.Trace}) {
		t.Errorf("without the note, read %+v and the error %q", old, rest)
	}
}
