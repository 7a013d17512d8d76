package typed_test

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// desk is a sandbox of the hotel that runs any function as a command of one key.
type desk struct {
	t       *testing.T
	box     *ringcoretest.Sandbox
	actions actions
	log     strings.Builder
}

func newDesk(t *testing.T, more ...typed.Method) *desk {
	d := &desk{t: t, actions: actions{}}
	cfg := hotel(append(hotelMethods(d.actions), more...))
	cfg.Logger = slog.New(slog.NewTextHandler(&d.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	d.box = ringcoretest.NewSandbox(t, cfg)
	return d
}

func (d *desk) plant(value string) { must(plant.Do(d.t.Context(), d.box, "k", value)) }

func (d *desk) run(fn func(*ringcore.Tx) error) error {
	d.actions["k"] = fn
	_, err := act.Do(d.t.Context(), d.box, "k", struct{}{})
	return err
}

func (d *desk) stored() string { return must(inspect.Do(d.t.Context(), d.box, "k", struct{}{}))[0] }

// wantWarning fails unless the log has all the words; without any, unless it is empty.
func (d *desk) wantWarning(words ...string) {
	d.t.Helper()
	got := d.log.String()
	if !hasAll(got, words...) || len(words) == 0 && got != "" {
		d.t.Errorf("the warnings are %q, want %q", got, words)
	}
}

func updating[S any](change func(*ringcore.Tx, *S) error) func(*ringcore.Tx) error {
	return func(tx *ringcore.Tx) error {
		_, err := typed.Update(func(tx *ringcore.Tx, state *S, _ bool) (bool, error) { return true, change(tx, state) })(tx, true)
		return err
	}
}

func storing[S any](v S) func(*ringcore.Tx) error {
	return updating(func(_ *ringcore.Tx, state *S) error {
		*state = v
		return nil
	})
}

func nested(depth int) json.RawMessage {
	return json.RawMessage(strings.Repeat("[", depth) + strings.Repeat("]", depth))
}

type (
	purse   struct{ cents int }
	attempt struct{ Err error }
	stamped struct {
		time.Time
		Note string
	}
	buyer  struct{ ID int }
	seller struct{ ID int }
	deal   struct {
		buyer
		seller
	}
	reading struct {
		Degrees int `json:"°C"`
		Log     []struct{ At time.Time }
		Photo   []byte
	}
	// color does not read all that it writes.
	color string
	// settings has an unmarshaler, which also reads any struct that embeds it.
	settings struct{ Size int }
	owned    struct {
		settings
		Owner string
	}
)

func (c *color) UnmarshalText(text []byte) error {
	if string(text) != "red" {
		return errors.New("no such color")
	}
	*c = "red"
	return nil
}

func (s *settings) UnmarshalJSON(text []byte) error {
	type plain settings
	return json.Unmarshal(text, (*plain)(s))
}

func TestWriteThatWouldLoseDataFails(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		write func(*ringcore.Tx) error
		want  string
	}{
		"unexported":           {storing(purse{5}), "cents is not exported"},
		"after a cache":        {storing(struct{ cache, Purse purse }{purse{1}, purse{5}}), "Purse.cents"},
		"only embedded":        {storing(struct{ purse }{purse{5}}), "cents"},
		"error":                {storing(attempt{io.EOF}), "attempt.Err"},
		"error in an any":      {storing[any](io.EOF), "is not exported"},
		"number in an any":     {storing[any](int64(1<<53 + 1)), "rounded"},
		"number beyond floats": {storing[any](json.RawMessage("1e999")), "read back"},
		"binary keys":          {storing(map[string]int{"\xfe": 1, "\xff": 2}), "not UTF-8"},
		"binary text":          {storing("\xfe"), "not UTF-8"},
		"promoted marshaler":   {storing(stamped{Note: "n"}), "Note"},
		"promoted unmarshaler": {storing(owned{settings{1}, "ann"}), "Owner"},
		"two fields, one name": {storing(deal{buyer{1}, seller{2}}), "buyer.ID"},
		"embedded pointer":     {storing(struct{ *buyer }{&buyer{1}}), "read back"},
		"own unmarshaler":      {storing(color("blue")), "no such color"},
		"depth":                {storing(nested(1101)), "nested 1101 deep"},
		"entry":                {func(tx *ringcore.Tx) error { return typed.Map[purse]{Name: "m"}.Put(tx, "e", purse{5}) }, "cents"},
		"message":              {func(tx *ringcore.Tx) error { return plant.Send(tx, "bob", "\xfe") }, "not UTF-8"},
		"error ignored": {func(tx *ringcore.Tx) error {
			_ = typed.Records[purse]{}.Put(tx, tx.Key(), purse{5})
			return nil
		}, "cents"},
	} {
		d := newDesk(t)
		if err := d.run(tt.write); err == nil || !hasAll(err.Error(), tt.want) || d.stored() != "" {
			t.Errorf("%s: got %v and stored %.50q, want an error with %q", name, err, d.stored(), tt.want)
		}
	}
}

func TestWriteThatLosesNothingPasses(t *testing.T) {
	t.Parallel()
	type cached struct {
		Text  string
		Sum   *big.Int
		At    time.Time
		Free  any
		Err   error
		Color color
		Empty []int `json:",omitempty"`

		mu    *sync.Mutex
		cache int `json:"-"`
		unset map[string]int
	}
	d := newDesk(t)
	err := d.run(storing(cached{
		Text: "\ufffd" + `\ufffd`, Sum: big.NewInt(0), At: time.Now(), Free: map[string]any{"a": []any{1e300, nil}}, Color: "red", Empty: []int{},
		mu: new(sync.Mutex), cache: 1, unset: map[string]int{},
	}))
	if err != nil || d.stored() == "" {
		t.Errorf("got %v, and stored %q", err, d.stored())
	}
	d.wantWarning()
}

func TestDoubtfulTypesAreNamedAtTheStart(t *testing.T) {
	t.Parallel()
	d := newDesk(t,
		typed.Command[reading, attempt]{Service: "hotel", Name: "m"}.By(typed.Update(func(*ringcore.Tx, *purse, reading) (attempt, error) { return attempt{}, nil })),
		typed.Map[[]stamped]{Name: "a"}.Declare(), typed.Map[deal]{Name: "b"}.Declare(), typed.Map[struct{ Paid *bool }]{Name: "c", Codec: gobs{}}.Declare())
	d.wantWarning("doubtful_type", "purse.cents", "attempt.Err", "reading.Degrees", "embedded time.Time", "deal.ID", "Paid is a pointer")
}

func TestStoredNumberInAnAnyKeepsItsDigits(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.plant(`{"id":9007199254740993,"n":1}`)
	err := d.run(updating(func(_ *ringcore.Tx, state *map[string]any) error {
		(*state)["n"] = 2.0
		return nil
	}))
	if got := d.stored(); err != nil || got != `{"id":9007199254740993,"n":2}` {
		t.Errorf("got %v, and stored %s", err, got)
	}
	d.wantWarning("value_changed", "rounded")
}

func TestStateFromBeforeTheDepthLimitCanBeUpdated(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.plant(string(nested(5000)))
	if err := d.run(storing(nested(4999))); err != nil {
		t.Error(err)
	}
	if err := d.run(storing(nested(5000))); err == nil {
		t.Error("the state has grown deeper")
	}
}

func TestMarkupCountsOnceTowardsLimits(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("<", 200<<10) // over 1 MiB if it is escaped
	d := newDesk(t)
	err := d.run(func(tx *ringcore.Tx) error { return errors.Join(storing(text)(tx), plant.Send(tx, "bob", text)) })
	if got := d.stored(); err != nil || got != `"`+text+`"` {
		t.Errorf("got %v, and stored %d bytes", err, len(got))
	}
}

func TestArgumentsThatWouldDoHarmAreRefused(t *testing.T) {
	t.Parallel()
	type board struct {
		Posts []struct{ Body json.RawMessage }
	}
	pin := typed.Command[json.RawMessage, int]{Service: "board", Name: "pin"}
	service := typed.Service("board",
		pin.By(typed.Update(func(_ *ringcore.Tx, b *board, body json.RawMessage) (int, error) {
			b.Posts = append(b.Posts, struct{ Body json.RawMessage }{body})
			return len(b.Posts), nil
		})),
		typed.Command[reading, int]{Service: "board", Name: "measure"}.By(func(_ *ringcore.Tx, r reading) (int, error) { return r.Degrees, nil }))
	ringcoretest.Simulate(t, 1, with(service), func(t *testing.T, c *ringcoretest.Cluster) {
		for _, tt := range []struct {
			method, body string
			status       int
			want         string
		}{
			{"pin", string(nested(9998)), http.StatusBadRequest, "1000 levels"},
			{"pin", string(nested(1000)), http.StatusOK, "1"},
			{"measure", `{"°C":21}`, http.StatusOK, "21"},
			{"measure", `{"Degrees":21}`, http.StatusOK, "21"},
			{"measure", `{"Log":[{},{"At":"today"}]}`, http.StatusBadRequest, `Log.At\" is not valid: a time`},
			{"measure", `{"Photo":"?"}`, http.StatusBadRequest, `Photo\" is not valid`},
		} {
			url := "http://" + c.Node(0).Info().HTTPAddr + "/v1/services/board/" + tt.method + "/k"
			res := must(c.HTTPClient().Post(url, "application/json", strings.NewReader(tt.body)))
			got := string(must(io.ReadAll(res.Body)))
			res.Body.Close()
			if res.StatusCode != tt.status || !hasAll(got, tt.want) {
				t.Errorf("%.30s: got %d %.200s, want %d with %s", tt.body, res.StatusCode, got, tt.status, tt.want)
			}
		}
		if _, err := pin.Do(t.Context(), c.Node(0), "k", nested(1001)); !errors.Is(err, ringcore.ErrBadRequest) {
			t.Errorf("a Go caller got %v", err)
		}
		wantWarning(t, c, "service board", "reading.Degrees")
	})
}

func TestUnknownArgumentInAGobWarns(t *testing.T) {
	t.Parallel()
	type newer struct{ Visits, Credit int }
	greet := typed.Command[guest, bool]{Service: "hotel", Name: "greet", Codec: gobs{}}
	d := newDesk(t, greet.By(func(*ringcore.Tx, guest) (bool, error) { return true, nil }))
	must(greet.Do(t.Context(), d.box, "k", guest{Visits: 1}))
	d.wantWarning()
	must(typed.Command[newer, bool](greet).Do(t.Context(), d.box, "k", newer{1, 500}))
	d.wantWarning("argument_ignored", "Credit")
}

func TestShorterArrayIsRefused(t *testing.T) {
	t.Parallel()
	type podium struct{ Places [2]int }
	d := newDesk(t)
	d.plant(`{"Places":[1,2,3]}`)
	if err := d.run(storing(podium{[2]int{2, 1}})); err == nil {
		t.Errorf("the record has become %s", d.stored())
	}
	d.wantWarning("field_at_risk", "Places[2:]")
}
