package values

import (
	"context"
	"crypto/sha256"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"math/big"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/idempotency"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Replicas compare bytes, and digests and IDs are made of them. Go 1.26 gives the same sum. After a change of the
// generator, take the new sum from code that is otherwise unchanged.
func TestEachGoEncodesAndJudgesAlike(t *testing.T) {
	g := &generator{Rand: rand.New(rand.NewPCG(1, 0)), odd: oddLeaves, names: usualNames, options: usualOptions}
	sum := sha256.New()
	for range 2000 {
		v := g.value(g.newStruct(1 + g.IntN(3)).Type())
		text, err := jsoncodec.Marshal(v.Interface())
		check(t, err)
		if jsoncodec.ShapeFor(v.Type()).Verify(nil, v.Interface(), text).Harm == jsoncodec.Intact {
			fingerprint, _ := idempotency.Fingerprint("m", v)
			_, _ = sum.Write(append(text, fingerprint[:]...)) // never fails
		}
	}
	if got, want := fmt.Sprintf("%.8x", sum.Sum(nil)), "e99af9f56d2452e7"; got != want {
		t.Errorf("the values that may be stored have the sum %s, want %s", got, want)
	}
}

func TestOptionsThatChangeWithGoAreDoubted(t *testing.T) {
	for _, option := range []string{"embed", "format:emitnull", "inline"} {
		typ := withField(reflect.TypeFor[map[string]int](), ","+option)
		text, _ := json.Marshal(reflect.New(typ).Interface())
		obeyed := string(text) == "{}"
		want := option != "inline" && !obeyed
		if doubts := jsoncodec.ShapeFor(typ).Doubts(nil); (len(doubts) > 0) != want {
			t.Errorf("%s has the doubts %v", option, doubts)
		}
	}
}

// sample has what Go 1.26 and 1.27 write differently, or by different code.
type sample struct {
	Degrees int `json:"°C"`
	Text    string
	Quoted  string `json:",string"`
	Raw     json.RawMessage
	Number  json.Number
	At      time.Time
	Sums    map[int]*big.Int
	Parts   []sample
}

func newSample(degrees int) sample {
	s := sample{
		Degrees: degrees, Text: "<\ufffd\u2028\b>", Quoted: `"&`, Raw: []byte(`["\ufffd"]`), Number: "1e2",
		At: time.Unix(1e9, 5).UTC(), Sums: map[int]*big.Int{9: big.NewInt(1), 10: big.NewInt(1<<53 + 1)},
	}
	s.Parts = []sample{s}
	return s
}

// parcel travels as a gob. Its fingerprint has the name of the type in Any, and the JSON of Label.
type parcel struct {
	Any   any
	Label label
}

// renamedParcel is a later release's. Its gob has other bytes, so only the fingerprint can tell a repeat.
type renamedParcel parcel

func (l label) GobEncode() ([]byte, error) { return l.MarshalText() }
func (l *label) GobDecode(b []byte) error  { return l.UnmarshalText(b) }

// The service lab stores samples in each way.
var (
	collect = typed.Command[sample, []sample]{Service: "lab", Name: "collect"}
	ship    = typed.Command[parcel, int]{Service: "lab", Name: "ship", Codec: gobs{}}
	heat    = typed.Task[sample, sample]{Service: "lab", Name: "heat"}
	study   = workflow.Workflow[sample, []sample]{Service: "lab", Name: "study"}
	goOn    = workflow.Signal[bool]{Service: "lab", Name: "go-on"}
	heated  = workflow.Change{Name: "heated"}
	parcels = typed.Map[[]parcel]{Name: "parcels", Codec: gobs{}}
)

// lab returns the service. Once the change is retired, a replay must give each step the arguments of its stored digest.
func lab(retired bool) ringcore.Config {
	gob.RegisterName("raw", json.RawMessage{}) // gob.Register would store the type's name, which Go 1.27 has changed
	onCollect := func(_ *ringcore.Tx, all *[]sample, s sample) ([]sample, error) {
		*all = append([]sample{s}, *all...)
		return *all, nil
	}
	onShip := func(tx *ringcore.Tx, p parcel) (int, error) {
		all, _, err := parcels.Get(tx, "all")
		return len(all) + 1, errors.Join(err, parcels.Put(tx, "all", append(all, p)))
	}
	onHeat := func(_ context.Context, _ typed.Run, s sample) (sample, error) {
		if retired {
			return s, typed.Permanent(errors.New("a step that was done has run again"))
		}
		return newSample(s.Degrees + 1), nil
	}
	onStudy := func(w *workflow.Run, first sample) ([]sample, error) {
		if !retired && !w.Has(heated) {
			return nil, errors.New("the run lacks the change")
		}
		second, err := workflow.Do(w, heat, first).Wait()
		if err != nil {
			return nil, err
		}
		third, err := workflow.Each(w, heat, []sample{second}, workflow.Pace{})
		if err != nil {
			return nil, err
		}
		return []sample{first, second, third[0].Value}, goOn.Next(w).Err()
	}
	s := workflow.Service("lab", collect.By(typed.Update(onCollect)), ship.By(onShip), heat.By(onHeat), study.By(onStudy), goOn, heated)
	return ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{s}}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeLab(t *testing.T, dir string) {
	ringcoretest.Simulate(t, 1, lab(false), func(t *testing.T, c *ringcoretest.Cluster) {
		ctx, n := t.Context(), c.Node(0)
		_, err := collect.Once("first").Do(ctx, n, "k", newSample(1))
		check(t, err)
		_, err = ship.Once("parcel").Do(ctx, n, "k", parcel{Any: json.RawMessage("1"), Label: label{"\xff"}})
		check(t, err)
		check(t, study.Start(ctx, n, "k", newSample(1)))
		time.Sleep(10 * time.Second) // until it waits for the signal; the reader fails if a step is left
		check(t, os.RemoveAll(dir))
		check(t, os.CopyFS(dir, os.DirFS(c.Backup())))
	})
}

// testdata has a backup that each version of Go has written. RINGCORE_TEST_UPDATE=1 writes that of the running one.
func TestDataOfEachGoIsReadAndReplayed(t *testing.T) {
	if testenv.Update() {
		writeLab(t, filepath.Join("testdata", version.Lang(runtime.Version())))
	}
	for _, writer := range []string{"go1.26", "go1.27"} {
		t.Run(writer, func(t *testing.T) {
			ringcoretest.Simulate(t, 1, lab(true), func(t *testing.T, c *ringcoretest.Cluster) {
				c.Restore(filepath.Join("testdata", writer))
				checkRepeatsOfGobs(t, c.Node(0))
				checkSamples(t, c.Node(0))
				for _, warning := range c.Warnings() {
					if !strings.Contains(warning, "which encoding/json ignores") {
						t.Errorf("status warns: %s", warning)
					}
				}
			})
		})
	}
}

func checkRepeatsOfGobs(t *testing.T, n *ringcore.Node) {
	renamed := typed.Command[renamedParcel, int](ship)
	p := renamedParcel{Any: json.RawMessage("1"), Label: label{"\xff"}}
	if got, err := renamed.Once("parcel").Do(t.Context(), n, "k", p); got != 1 || err != nil {
		t.Errorf("the repeat of a gob gives %d, %v", got, err)
	}
	p.Any = json.RawMessage("2")
	if _, err := renamed.Once("parcel").Do(t.Context(), n, "k", p); !errors.Is(err, typed.ErrKeyReused) {
		t.Errorf("another gob with the same key gives %v", err)
	}
	if got, err := renamed.Do(t.Context(), n, "k", p); got != 2 || err != nil {
		t.Errorf("%d gobs are stored, %v", got, err)
	}
}

func checkSamples(t *testing.T, n *ringcore.Node) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	want := []sample{newSample(1), newSample(2), newSample(3)}
	if got, err := collect.Once("first").Do(ctx, n, "k", want[0]); !equal(got, want[:1]) {
		t.Errorf("the repeat gives %+v, %v", got, err)
	}
	if got, err := collect.Do(ctx, n, "k", want[1]); !equal(got, []sample{want[1], want[0]}) {
		t.Errorf("the state is %+v, %v", got, err)
	}
	if err := study.Start(ctx, n, "k", want[0]); err != nil {
		t.Errorf("the repeated start gives %v", err)
	}
	check(t, goOn.Send(ctx, n, "k", true))
	if got, err := study.Result(ctx, n, "k"); !equal(got, want) {
		t.Errorf("the run has ended with %+v, %v", got, err)
	}
}
