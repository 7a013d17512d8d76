package record

import (
	"encoding/hex"
	"reflect"
	"testing"
)

func FuzzStep(f *testing.F) {
	for _, ticket := range []uint32{0, 7} {
		s := Step{Target: Target{CallStep, "bank/pay", "b", "ann"}, Ticket: ticket, Value: []byte("1"), IDName: "bill", Tries: Tries{3, "down"}, more: []byte("later")}
		f.Add(s.encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s := parseStep(0, b)
		if s == nil {
			return
		}
		if again := parseStep(0, s.encode()); !reflect.DeepEqual(s, again) {
			t.Errorf("%#v reads back as %#v", s, again)
		}
	})
}

func TestStoredFormsStay(t *testing.T) {
	const head = "0102" + "0000000000000001" + "0000000000000002" + "0000000000000003" + "00000005"
	for ticket, want := range map[uint32]string{
		0: "01" + head + "00000001" + "00000001" + "6e6b31",
		7: "02" + head + "00000007" + "00000006" + "016e" + "0162" + "016b" + "0131" + "00",
	} {
		s := Step{Target: Target{CallStep, "n", "b", "k"}, Progress: StepSucceeded, Began: 1, Ended: 2, Due: 3, Digest: 5, ArgsSize: 6, Ticket: ticket, Value: []byte("1")}
		if got := hex.EncodeToString(s.encode()); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	if id := Derive("seed", 3, "charge", false); id != "3cff65934ad5646f1a7c303b" {
		t.Errorf("a step's ID has become %s", id)
	}
}
