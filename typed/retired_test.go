package typed_test

import (
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

type (
	// resident retires a field wherever it is stored, and estate by paths.
	resident struct {
		Name  string
		Heirs []resident `json:",omitempty"`
	}
	estate struct {
		Lines  []struct{ Qty int }          `json:",omitempty"`
		Prices map[string]struct{ Net int } `json:",omitempty"`
		Places [1]int                       `json:",omitzero"`
		Owner  *resident                    `json:",omitempty"`
	}
	landlord struct {
		resident
		Flats int
	}
	// tenancy inherits the method of resident, whose fields are not among its own.
	tenancy struct {
		resident `json:"tenant"`
	}
	// ownJSON hides from package typed that it writes JSON.
	ownJSON struct{ typed.JSON }
)

func (*resident) RetiredFields() []string { return []string{"SSN"} }
func (landlord) RetiredFields() []string  { return []string{"Rent"} }

func (estate) RetiredFields() []string {
	return []string{"Lines[].Note", "Prices.*.Tax", "Places[1:]", "Agent.Phone", "Owner"}
}

func TestWriteErasesRetiredFields(t *testing.T) {
	t.Parallel()
	type line = struct{ Qty int }
	type notedLine struct{ Qty, Note int }
	more := func(e *estate) { e.Lines[0].Qty++ }
	same := func(*estate) {}
	inGob := func(v any) string { return string(must(gobs{}.Marshal(v))) }
	upgrade := typed.Versioned(2, typed.Upgrade(func(old struct{ Lines []line }) (estate, error) { return estate{Lines: old.Lines}, nil }))
	nextPerson := editing(nil, func(m *map[string]resident) { (*m)["a.b"] = resident{Name: "Bob"} })
	for name, tt := range map[string]struct {
		stored   string
		commands [2]func(*ringcore.Tx) error
		want     string
	}{
		"in list items":    {`{"Lines":[{"Qty":1,"Note":"x"},{"Qty":5,"note":"y"}],"Note":1}`, editing(nil, more), `{"Lines":[{"Qty":2},{"Qty":5}],"Note":1}`},
		"in a reset value": {`{"Name":"Ann","SSN":"1","SSN2":"2"}`, editing(nil, func(r *resident) { *r = resident{} }), `{"Name":"","SSN2":"2"}`},
		"in a Go map":      {`{"SSN":{"Name":"Cy"},"a.b":{"Name":"Ann","SSN":"1"}}`, nextPerson, `{"SSN":{"Name":"Cy"},"a.b":{"Name":"Bob"}}`},
		"in a tree":        {`{"Owner":{"Name":"","Heirs":[{"Name":"","SSN":"1"}],"Age":9}}`, editing(nil, same), `{"Owner":{"Name":"","Heirs":[{"Name":""}],"Age":9}}`},
		"embedded":         {`{"Name":"","SSN":"1","Rent":5}`, editing(nil, func(*landlord) {}), `{"Name":"","Flats":0}`},
		"under a tag":      {`{"tenant":{"Name":"","SSN":"1"},"SSN":"2"}`, editing(nil, func(*tenancy) {}), `{"tenant":{"Name":""},"SSN":"2"}`},
		"beyond an array":  {`{"Places":[1,2]}`, editing(nil, same), `{"Places":[1]}`},
		"in unknown field": {`{"Agent":{"Phone":1,"Fee":2}}`, editing(nil, same), `{"Agent":{"Fee":2}}`},
		"in an own codec":  {`{"Prices":{"a.b":{"Net":1,"Tax":2}}}`, editing(ownJSON{}, same), `{"Prices":{"a.b":{"Net":1}}}`},
		"in an old value":  {`{"Lines":[{"Qty":1,"Note":"x"}]}`, editing(upgrade, more), `v2:{"Lines":[{"Qty":2}]}`},
		"in a gob":         {inGob(struct{ Lines []notedLine }{[]notedLine{{1, 7}}}), editing(gobs{}, more), inGob(estate{Lines: []line{{2}}})},
		"in a gob's map": {
			inGob(struct {
				Prices map[string]struct{ Net, Tax int }
			}{map[string]struct{ Net, Tax int }{"a": {1, 2}}}),
			editing(gobs{}, same), inGob(estate{Prices: map[string]struct{ Net int }{"a": {1}}}),
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t)
			var record, entry []byte
			err := d.run(func(tx *ringcore.Tx) error {
				tx.Put(tx.Key(), []byte(tt.stored))
				tx.Map(waiting.Name).Put([]byte("e"), []byte(tt.stored))
				for _, command := range tt.commands {
					if err := command(tx); err != nil {
						return err
					}
				}
				record, _ = tx.Get(tx.Key())
				entry, _ = tx.Map(waiting.Name).Get([]byte("e"))
				return nil
			})
			if err != nil || string(record) != tt.want || string(entry) != tt.want {
				t.Errorf("the record is %q and the entry %q, %v; want %q", record, entry, err, tt.want)
			}
			d.wantWarning()
		})
	}
}

func TestRefusalNamesTheFieldToRetire(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.plant(`{"Lines":[{"Qty":1,"Note":"x","Color":"red"}]}`)
	err := d.run(editing(nil, func(e *estate) { e.Lines[0].Qty++ })[0])
	if err == nil || !hasAll(err.Error(), "RetiredFields", `{"Lines[].Color"}`, "service set hotel unknown-fields=warn") || hasAll(err.Error(), "delete") {
		t.Errorf("the write has ended with %v", err)
	}
}

func TestRetiringAFieldThatTheTypeHasWarns(t *testing.T) {
	t.Parallel()
	doubts := typed.Methods{typed.Records[estate]{}.Declare()}.DoubtfulTypes()
	if len(doubts) != 1 || !hasAll(doubts[0].Text, "estate", "Owner", "still has") {
		t.Errorf("the warnings are %v", doubts)
	}
}

func TestMergeErasesRetiredFields(t *testing.T) {
	t.Parallel()
	v := typed.Mergeable[resident]{Merge: func(a, b resident) resident { return resident{Name: max(a.Name, b.Name)} }}.Vnode()
	merged := v.Merge(nil, ringcore.Record{Value: []byte(`{"Name":"b","SSN":"1","Age":9}`)}, ringcore.Record{Value: []byte(`{"Name":"a","SSN":"2"}`)})
	if string(merged.Value) != `{"Name":"b","Age":9}` {
		t.Errorf("the merge has made %s", merged.Value)
	}
}

type misdeclared struct {
	Lines     []struct{ Qty int }
	Prices    map[string]struct{ Net int }
	LineItems []struct{ Qty int } `json:"line_items"`
}

func (misdeclared) RetiredFields() []string {
	return []string{"Lines.Note", "Lines[0].Note", "Lines[*].Note", "Prices.EUR.Tax", "Prices.Tax", "LineItems[].Note", "line_items[].Note", "LineItems"}
}

func TestRetiringByAWrongPathWarns(t *testing.T) {
	t.Parallel()
	doubts := typed.Methods{typed.Records[misdeclared]{}.Declare()}.DoubtfulTypes()
	if text := fmt.Sprint(doubts); len(doubts) != 6 || !hasAll(text, `"line_items"`, "Lines[].Note", "Prices.*.Tax") || hasAll(text, "still has") {
		t.Errorf("the warnings are %s", text)
	}
}
