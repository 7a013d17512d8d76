package admission

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

const page = "../../docs/maintainers/protocols/admission.md"

// A row of the page's tables is a request, to a slot with some voters.
type row struct {
	name    string
	request Request
	voters  Voters
}

var rows = []row{
	{"command", Request{Kind: Command}, SeveralVoters},
	{"command, hasty", Request{Kind: Command, Hasty: true}, SeveralVoters},
	{"command, exact", Request{Kind: Command, Exact: true}, SeveralVoters},
	{"command, exact, hasty", Request{Kind: Command, Exact: true, Hasty: true}, SeveralVoters},
	{"command, exact, retry", Request{Kind: Command, Exact: true, Retry: true}, SeveralVoters},
	{"command, exact, one voter", Request{Kind: Command, Exact: true}, OneVoter},
	{"opening", Request{Kind: Opening}, OneVoter},
	{"ending", Request{Kind: Ending}, OneVoter},
	{"deferred", Request{Kind: Deferred}, OneVoter},
	{"restore", Request{Kind: Restore}, SeveralVoters},
	{"import", Request{Kind: Import}, SeveralVoters},
	{"read", Request{Kind: Read}, SeveralVoters},
	{"read, hasty", Request{Kind: Read, Hasty: true}, SeveralVoters},
	{"read, exact", Request{Kind: Read, Exact: true}, SeveralVoters},
	{"read, exact, one voter", Request{Kind: Read, Exact: true}, OneVoter},
	{"stale read", Request{Kind: StaleRead, Exact: true}, SeveralVoters},
	{"cover", Request{Kind: Cover}, SeveralVoters},
	{"exact cover", Request{Kind: ExactCover}, SeveralVoters},
	{"fold", Request{Kind: Fold}, SeveralVoters},
	{"read result", Request{Kind: ReadResult}, SeveralVoters},
	{"effect", Request{Kind: Effect}, SeveralVoters},
	{"merge", Request{Kind: Merge}, SeveralVoters},
	{"consensus", Request{Kind: Consensus}, SeveralVoters},
	{"consensus, no log", Request{Kind: Consensus}, NoLog},
	{"barrier", Request{Kind: Barrier, Exact: true}, SeveralVoters},
	{"pull", Request{Kind: Pull}, SeveralVoters},
	{"compare", Request{Kind: Compare}, SeveralVoters},
	{"collect", Request{Kind: Collect}, SeveralVoters},
	{"confirm", Request{Kind: Confirm}, SeveralVoters},
	{"lead", Request{Kind: Lead}, SeveralVoters},
	{"vote", Request{Kind: Vote}, SeveralVoters},
	{"timer", Request{Kind: Timer}, SeveralVoters},
	{"backlog", Request{Kind: Backlog}, SeveralVoters},
	{"operation", Request{Kind: Operation}, NoLog},
	{"forwarded", Request{Kind: Forwarded}, NoLog},
}

// A column is one value of a fact. The columns are in the order in which they take precedence.
type column struct {
	name string
	fact string
	set  func(*Facts)
}

var columns = []column{
	{"joining", "joining", func(f *Facts) { f.Joining = true }},
	{"gone", "phase", func(f *Facts) { f.Phase = Gone }},
	{"lost", "phase", func(f *Facts) { f.Phase = Lost }},
	{"catching", "phase", func(f *Facts) { f.Phase = Catching }},
	{"retiring", "phase", func(f *Facts) { f.Phase = Retiring }},
	{"recovering", "phase", func(f *Facts) { f.Phase = Recovering }},
	{"stranded", "phase", func(f *Facts) { f.Phase = Stranded }},
	{"sealed", "phase", func(f *Facts) { f.Phase = Sealed }},
	{"proposed", "phase", func(f *Facts) { f.Phase = Proposed }},
	{"stopping", "stopping", func(f *Facts) { f.Stopping = true }},
	{"primary", "role", func(f *Facts) { f.Role = ring.Primary }},
	{"demoting", "role", func(f *Facts) { f.Role = ring.Demoting }},
	{"standby", "role", func(f *Facts) { f.Role = ring.Standby }},
	{"restoring", "role", func(f *Facts) { f.Role = ring.Restoring }},
	{"resize paused", "resize", func(f *Facts) { f.Resize = ring.Paused }},
	{"resize sealed", "resize", func(f *Facts) { f.Resize = ring.Sealed }},
	{"mode changed", "mode", func(f *Facts) { f.ModeChanged = true }},
	{"converting", "conversion", func(f *Facts) { f.Conversion = Converting }},
	{"converting, disk full", "conversion", func(f *Facts) { f.Conversion = ConvertingWithoutRoom }},
	{"hold", "hold", func(f *Facts) { f.Hold = true }},
	{"unapplied log", "log", func(f *Facts) { f.Unapplied = true }},
}

// decide returns the row's verdict where the columns hold, as the page writes it.
func (r row) decide(holding ...column) string {
	f := Facts{Voters: r.voters}
	if r.request.Kind == Import {
		f.Role = ring.Standby
	}
	for _, c := range holding {
		c.set(&f)
	}
	return cell(Decide(&f, r.request))
}

func cell(v Verdict) string {
	if v.Action == Refuse {
		return fmt.Sprintf("`%v`", v.Code)
	}
	return [...]string{Run: "", FetchRing: "fetch", Wait: "wait", WaitForHold: "wait for hold", WaitForLog: "wait for log"}[v.Action]
}

type place struct{ row, column string }

// readTables returns the cells of the page's tables of verdicts. Requests with the same verdicts share a line.
func readTables(t *testing.T) map[place]string {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	verdicts := make(map[place]string)
	var header []string
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(line, "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		switch {
		case len(cells) < 3:
			header = nil
		case cells[1] == "request":
			header = cells
		case header != nil && cells[1] != "---":
			for name := range strings.SplitSeq(cells[1], "<br>") {
				for i := 2; i < len(cells)-1; i++ {
					verdicts[place{name, header[i]}] = cells[i]
				}
			}
		}
	}
	return verdicts
}

// combinations returns each set of columns that can hold together, in the columns' order.
func combinations() [][]column {
	all := [][]column{nil}
	for _, c := range columns {
		for _, set := range all {
			if len(set) == 0 || set[len(set)-1].fact != c.fact {
				all = append(all, append(slices.Clone(set), c))
			}
		}
	}
	return all
}

// The page is the specification: in each combination of facts, the first cell that is not empty is the verdict.
func TestVerdictsAreThoseOfThePage(t *testing.T) {
	testenv.Long(t)
	verdicts := readTables(t)
	for _, holding := range combinations() {
		for _, r := range rows {
			var want string
			var names []string
			for _, c := range holding {
				want = cmp.Or(want, verdicts[place{r.name, c.name}])
				names = append(names, c.name)
			}
			if got := r.decide(holding...); got != want {
				t.Fatalf("%s, with %q: the verdict is %q, and the page has %q", r.name, names, got, want)
			}
		}
	}
	for at := range verdicts {
		knownRow := slices.ContainsFunc(rows, func(r row) bool { return r.name == at.row })
		knownColumn := slices.ContainsFunc(columns, func(c column) bool { return c.name == at.column })
		if !knownRow || !knownColumn {
			t.Errorf("the page has the cell %q, which this test lacks", at)
		}
	}
}

func TestEachKindHasARow(t *testing.T) {
	for kind := Operation; kind <= Backlog; kind <<= 1 {
		if !slices.ContainsFunc(rows, func(r row) bool { return r.request.Kind == kind }) {
			t.Errorf("kind %#x has no row", kind)
		}
	}
}

func TestPlanComesBeforeThePhase(t *testing.T) {
	for phase := Serving; phase <= Lost; phase++ {
		for _, kind := range []Kind{Command, Effect, Read, Cover, Consensus} {
			if got := cell(Decide(&Facts{Phase: phase, Plan: PlanNewer}, Request{Kind: kind})); got != "fetch" {
				t.Errorf("phase %d, kind %#x, a newer plan: %q", phase, kind, got)
			}
			want := cmp.Or(map[Phase]string{Gone: "`moved`", Lost: "`unavailable`"}[phase], "`stale`")
			if got := cell(Decide(&Facts{Phase: phase, Plan: PlanOutdated}, Request{Kind: kind})); got != want {
				t.Errorf("phase %d, kind %#x, an outdated plan: %q, want %q", phase, kind, got, want)
			}
		}
	}
}

func TestRefusalOfAScanNamesItsCause(t *testing.T) {
	for phase, want := range map[Phase]string{Recovering: waitsForHints, Proposed: aboutToMove, Stranded: "why", Lost: "why"} {
		if got := Decide(&Facts{Phase: phase, Reason: "why"}, Request{Kind: Cover}).Message; got != want {
			t.Errorf("phase %d: %q, want %q", phase, got, want)
		}
	}
}
