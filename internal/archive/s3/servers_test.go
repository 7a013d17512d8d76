package s3

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestBackupNeedsNoConditionalWrites(t *testing.T) {
	m, f := newMock()
	m.unconditional = true
	err := f.WriteFile(t.Context(), "x", nil)
	if !errors.Is(err, store.ErrUnsuitable) || !strings.Contains(err.Error(), "If-None-Match") {
		t.Errorf("an archive's file: %v", err)
	}
	draft, err := store.NewDraft(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	if err := draft.WriteFile(t.Context(), "c", randomBytes(1500)); err != nil {
		t.Fatalf("in parts: %v", err)
	}
	useAll(t, draft.Folder)
}

func TestPartsAreOfEqualSize(t *testing.T) {
	testenv.Long(t)
	m, f := newMock()
	f.Store.(*bucket).partSize = 1
	if err := f.WriteFile(t.Context(), "x", randomBytes(1003)); err != nil {
		t.Fatal(err)
	}
	if parts := m.objects["p/x"].parts; len(parts) != 1003 {
		t.Errorf("%d parts", len(parts))
	}
}

func TestDeleteFreesRoomInAVersionedBucket(t *testing.T) {
	m, f := newMock()
	m.versions = map[string][]string{"p/x": {"v1"}, "p/x2": {"v1"}}
	if err := f.Delete(t.Context(), "x"); err != nil || len(m.versions["p/x"]) > 0 || len(m.versions["p/x2"]) != 1 {
		t.Errorf("%v, and the bucket has %v", err, m.versions)
	}
	m.faults["versions"] = []fault{answer(403, "AccessDenied")}
	if err := f.Delete(t.Context(), "x2"); err != nil || !slices.Contains(m.versions["p/x2"], "marker") {
		t.Errorf("without the permission: %v, and the bucket has %v", err, m.versions)
	}
	if s, ok := f.Store.(interface{ KeptVersions() error }); !ok || !errors.Is(s.KeptVersions(), fs.ErrPermission) {
		t.Error("it does not say that versions are kept")
	}
}

// serveVersions answers what a versioned bucket answers otherwise, and reports whether op was that.
func (m *mock) serveVersions(w http.ResponseWriter, r *http.Request, op, key string) bool {
	switch version := r.URL.Query().Get("versionId"); {
	case m.versions == nil:
		return false
	case op == "delete" && version == "":
		m.versions[key] = append(m.versions[key], "marker")
		w.Header().Set("X-Amz-Delete-Marker", "true")
	case op == "delete":
		m.versions[key] = slices.DeleteFunc(m.versions[key], func(v string) bool { return v == version })
	case op == "versions":
		fmt.Fprint(w, "<ListVersionsResult>")
		for key, versions := range m.versions {
			for _, v := range versions {
				kind := "Version"
				if v == "marker" {
					kind = "DeleteMarker"
				}
				if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
					fmt.Fprintf(w, "<%s><Key>%s</Key><VersionId>%s</VersionId></%[1]s>", kind, key, v)
				}
			}
		}
		fmt.Fprint(w, "</ListVersionsResult>")
	default:
		return false
	}
	return true
}
