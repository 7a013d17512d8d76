package calls

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

func TestLastCommandBelongsToOneTry(t *testing.T) {
	for _, last := range []LastCommand{{Number: 1}, {Number: 300, Code: wire.ServiceError, Reply: "a; b \xfe"}} {
		c := Call{Lane: hidden.Tasks, Kind: Task, Error: "down; up", Claim: Claim{Token: 0xab}, Last: last}
		read, err := Parse(c.RecordKey(), c.Value())
		if err != nil || read.Last != last || read.Error != c.Error {
			t.Errorf("%+v is read as %+v: %v", last, read, err)
		}

		byRelease5 := Call{Lane: hidden.Tasks, Kind: Task, Error: string(appendLastCommand(nil, last, 0xab)) + c.Error, Claim: Claim{Token: 0xcd}}
		read, err = Parse(c.RecordKey(), byRelease5.Value())
		if err != nil || read.Last.Number != 0 || read.Error != c.Error {
			t.Errorf("under another claim, %+v is read as %+v: %v", last, read, err)
		}
	}
}
