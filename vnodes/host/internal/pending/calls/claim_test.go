package calls

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// An older release reads a claim as the start of the error's text.
func TestClaimIsStoredBeforeTheError(t *testing.T) {
	for value, claim := range map[string]Claim{
		"\x03\x00\x00\x04downtask":                       {},
		"\x03\x00\x00\x17\xfe00000000000000ab02downtask": {Token: 0xab, Interrupted: 2},
	} {
		c := Call{Lane: hidden.Tasks, Kind: Task, Error: "down", Body: []byte("task"), Claim: claim}
		read, err := Parse(c.RecordKey(), []byte(value))
		if string(c.Value()) != value || err != nil || read.Claim != claim || read.Error != c.Error || ClaimOf(c.Value()) != claim {
			t.Errorf("%+v is stored as %q, and read as %+v: %v", claim, c.Value(), read, err)
		}
	}
}

func TestPausesDifferBetweenKeys(t *testing.T) {
	seconds := make(map[time.Duration]bool)
	for key := range byte(100) {
		c := Call{Owner: hidden.Owner{Key: []byte{key}}, Tries: 6}
		if c.pause() < 48*time.Second || c.pause() > 64*time.Second {
			t.Errorf("the seventh pause is %v", c.pause())
		}
		seconds[c.pause()/time.Second] = true
	}
	if len(seconds) < 12 {
		t.Errorf("100 pauses end in %d different seconds", len(seconds))
	}
}
