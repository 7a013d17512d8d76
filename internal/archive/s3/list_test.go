package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func eachListing(t *testing.T, test func(t *testing.T, m *mock, f store.Folder)) {
	for name, l := range map[string]listing{"sorted": sorted, "shuffled": shuffled, "reversed": reversed} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				m, f := newMock()
				m.listing = l
				test(t, m, f)
			})
		})
	}
}

func names(ctx context.Context, f store.Folder, after string) (all []string, _ error) {
	for file, err := range f.List(ctx, after) {
		if err != nil {
			return all, err
		}
		all = append(all, file.Name)
	}
	return all, nil
}

func TestListIsInOrderOnEveryServer(t *testing.T) {
	eachListing(t, func(t *testing.T, m *mock, f store.Folder) {
		all := []string{"a", "a-1", "a.x/1", "a/b/c", "a/b0", "a0", "b//0", "b/1", "b/2", "b/3", "b/4"}
		for _, name := range all {
			m.objects["p/"+name] = object{}
		}
		for _, other := range []string{"o", "p", "p/", "p/b/", "p/empty/", "p0/x"} { // consoles mark folders with such keys
			m.objects[other] = object{}
		}
		for i, after := range append([]string{""}, all...) {
			if after == "b//0" { // no path names it
				continue
			}
			if got, err := names(t.Context(), f, after); err != nil || !slices.Equal(got, all[i:]) {
				t.Errorf("after %q: %v, %v", after, got, err)
			}
		}
		if got, err := f.Subfolders(t.Context()); err != nil || !slices.Equal(got, []string{"a", "a.x", "b", "empty"}) {
			t.Errorf("the subfolders are %v: %v", got, err)
		}
	})
}

// page answers a listing with those elements. It says that more follows if next is not empty.
func page(next, elements string) fault {
	return func(*http.Request, func() *http.Response) (*http.Response, error) {
		w := httptest.NewRecorder()
		fmt.Fprintf(w, "<Result><IsTruncated>%t</IsTruncated>%s%s</Result>", next != "", next, elements)
		return w.Result(), nil
	}
}

func pageOfKeys(token string, keys ...string) fault {
	if token != "" {
		token = "<NextContinuationToken>" + token + "</NextContinuationToken>"
	}
	return page(token, "<Contents><Key>"+strings.Join(keys, "</Key></Contents><Contents><Key>")+"</Key></Contents>")
}

// rclone begins again if the last key of a page has been deleted, and may go round in a circle.
func TestPagesThatRepeat(t *testing.T) {
	m, f := newMock()
	m.faults["list"] = []fault{pageOfKeys("1", "p/c", "p/b"), pageOfKeys("", "p/c", "p/a")}
	if got, err := names(t.Context(), f, ""); err != nil || !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("%v, %v", got, err)
	}
	m.faults["list"] = slices.Repeat([]fault{pageOfKeys("1", "p/a"), pageOfKeys("2", "p/b")}, 10)
	if _, err := names(t.Context(), f, ""); !errors.Is(err, store.ErrUnsuitable) {
		t.Errorf("a circle: %v", err)
	}
}

func TestDeleteFindsVersionsBehindOtherKeys(t *testing.T) {
	m, f := newMock()
	m.versions = map[string][]string{"p/x": {"v1"}, "p/x2": {"v1"}}
	m.faults["versions"] = []fault{page(
		"<NextKeyMarker>p/x2</NextKeyMarker><NextVersionIdMarker>v1</NextVersionIdMarker>",
		"<Version><Key>p/x2</Key><VersionId>v1</VersionId></Version>")}
	if err := f.Delete(t.Context(), "x"); err != nil || len(m.versions["p/x"]) > 0 || len(m.versions["p/x2"]) != 1 {
		t.Errorf("%v, and the bucket has %v", err, m.versions)
	}
}

// source is a cluster that has a record for each round.
type source struct{ is archive.Cluster }

func (s source) Cluster(context.Context) (archive.Cluster, error) { return s.is, nil }

func (source) Upkeep(archive.Condition) {}

func (s source) Round(_ context.Context, _ string, _ *archive.Head, blocks io.Writer) (archive.Round, error) {
	out := wire.NewBlockWriter(blocks)
	err := errors.Join(out.Item(&wire.Item{Key: []byte("k")}), out.End())
	return archive.Round{Cluster: s.is.ID, Begun: time.Now(), Fixed: time.Now(), Position: []byte("1"), Records: 1}, err
}

func (s source) Base(context.Context) ([]archive.Part, error) {
	part := func(ctx context.Context, blocks io.Writer) (archive.Round, error) {
		return s.Round(ctx, "", nil, blocks)
	}
	return slices.Repeat([]archive.Part{part}, 5), nil
}

// run runs an archiver for d.
func run(t *testing.T, a archive.Archiver, d time.Duration) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), d)
	defer stop()
	if err := a.Run(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

func open(t *testing.T, f store.Folder) (*archive.Archive, *archive.Head) {
	t.Helper()
	a, err := archive.Open(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	last, err := a.Last(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return a, last
}

// Two archivers in a row write and expire segments. Then come a restore, a standby and its promotion.
func TestArchiveOnEveryServer(t *testing.T) {
	testenv.Long(t)
	eachListing(t, func(t *testing.T, m *mock, f store.Folder) {
		m.pageSize = 25
		ctx := t.Context()
		archiver := archive.Archiver{Folder: f, Source: source{archive.Cluster{ID: "a"}}, BaseEvery: 20 * time.Second, Keep: time.Minute}
		run(t, archiver, 60500*time.Millisecond)
		m.objects["p/log/000000001/"] = object{} // a directory bucket shows the folder of an unfinished upload
		m.objects["p/log/notes/x"] = object{}
		run(t, archiver, 60500*time.Millisecond)
		a, last := open(t, f)
		segments, err := names(ctx, f.At("log/000000000"), "")
		if err != nil || last.Number < 120 || len(segments) < 60 || len(segments) > 90 {
			t.Fatalf("of %d segments, %d are kept: %v", last.Number, len(segments), err)
		}
		survey, err := a.Survey(ctx)
		if err != nil || len(survey.Losses) > 0 || len(survey.Spans) < 3 {
			t.Fatalf("%+v, %v", survey, err)
		}
		for _, at := range []time.Time{last.Fixed.Add(-time.Minute), last.Fixed} {
			plan, err := a.Plan(ctx, at)
			if err == nil {
				err = a.Verify(ctx, plan, nil)
			}
			if err != nil || at.Sub(plan.To.Fixed) > time.Second {
				t.Fatalf("the state at %s: %+v, %v", at, plan, err)
			}
		}
		if _, err := a.Next(ctx, last); !errors.Is(err, archive.ErrNotYet) {
			t.Errorf("after the last segment: %v", err)
		}
		if _, err := a.TakeOver(ctx, last, "b", nil, nil); err != nil {
			t.Error(err)
		}

		before, err := a.Head(ctx, last.Number-5)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range segments[len(segments)-5:][:2] {
			delete(m.objects, "p/log/000000000/"+name)
		}
		if _, err := a.Wait(ctx, before); !errors.Is(err, archive.ErrDamaged) {
			t.Errorf("a standby before a gap: %v", err)
		}
	})
}

// A folder of the log has up to 1,000 files, and is always listed whole. Those who only wait must do that seldom.
func TestWaitingListsLittle(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		m, f := newMock()
		m.pageSize = 1000
		run(t, archive.Archiver{Folder: f, Source: source{archive.Cluster{ID: "a"}}}, 100500*time.Millisecond)
		a, last := open(t, f)

		m.listed = 0
		run(t, archive.Archiver{Folder: f, Source: source{archive.Cluster{ID: "b", Standby: true}}}, time.Minute)
		if m.listed > 2*int(last.Number) {
			t.Errorf("in a minute, the archiver of a standby has listed %d entries", m.listed)
		}

		m.listed = 0
		ctx, stop := context.WithTimeout(t.Context(), archive.Heartbeat+time.Second)
		defer stop()
		if _, err := a.Wait(ctx, last); !errors.Is(err, context.DeadlineExceeded) || m.listed > 3 { // the one base, at each probe
			t.Errorf("between two heartbeats, a standby has listed %d entries: %v", m.listed, err)
		}
	})
}
