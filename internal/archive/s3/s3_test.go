package s3

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// Each fault meets each operation three times in a row, and the caller sees none.
func TestFaultsAreRetried(t *testing.T) {
	testenv.Long(t)
	all := []string{"put", "begin", "part", "head", "complete", "get", "list", "delete"}
	for name, c := range map[string]struct {
		fault fault
		ops   []string
	}{
		"slow down":      {answer(503, "SlowDown"), all},
		"internal error": {answer(500, "InternalError"), all},
		"lost reply":     {loseReply, all},
		"no reply":       {hang, all},
		"conflict":       {answer(409, "ConditionalRequestConflict"), []string{"put", "complete"}},
		"idle upload":    {answer(400, "RequestTimeout"), []string{"put", "part"}},
		"error in a 200": {answer(200, "InternalError"), []string{"put", "complete", "list"}},
		"broken body":    {cutBody(70, errReset), []string{"get", "list"}},
		"short body":     {cutBody(70, io.EOF), []string{"get", "list"}},
		"stalled body":   {cutBody(70, nil), []string{"get", "list"}},
	} {
		for _, op := range c.ops {
			t.Run(name+"/"+op, func(t *testing.T) {
				bubble.Run(t, func(t *testing.T) {
					m, f := newMock()
					m.faults[op] = slices.Repeat([]fault{c.fault}, 3)
					useAll(t, f)
					if len(m.faults[op]) > 0 || len(m.uploads) > 0 {
						t.Errorf("%d faults were not met, and %d uploads are left", len(m.faults[op]), len(m.uploads))
					}
				})
			})
		}
	}
}

func useAll(t *testing.T, f store.Folder) {
	t.Helper()
	var want []store.File
	for i, size := range []int{500, 0, 1000, 1001, 3500, 2000} {
		name, content := fmt.Sprint("d/", i), randomBytes(size)
		if err := f.WriteFile(t.Context(), name, content); err != nil {
			t.Fatal(err)
		}
		if err := f.WriteFile(t.Context(), name, randomBytes(size)); !errors.Is(err, fs.ErrExist) {
			t.Fatalf("a second %s: %v", name, err)
		}
		if got, err := f.ReadFile(t.Context(), name, size); err != nil || !bytes.Equal(got, content) {
			t.Fatalf("%s has %d of %d bytes, or others: %v", name, len(got), size, err)
		}
		want = append(want, store.File{Name: name, Size: int64(size)})
	}
	for range 3 {
		if err := f.Delete(t.Context(), "d/5"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := f.Open(t.Context(), "d/5"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a deleted file: %v", err)
	}
	var got []store.File
	for file, err := range f.List(t.Context(), "d/2") {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, file)
	}
	if !slices.Equal(got, want[3:5]) {
		t.Errorf("listed %v, want %v", got, want[3:5])
	}
}

func TestRefusalsAreNotRetried(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
		want   error
	}{
		{403, "AccessDenied", fs.ErrPermission},
		{403, "QuotaExceeded", store.ErrFull},
		{507, "XMinioStorageFull", store.ErrFull},
		{404, "NoSuchBucket", store.ErrUnsuitable},
		{501, "NotImplemented", store.ErrUnsuitable},
		{301, "PermanentRedirect", store.ErrUnsuitable},
	} {
		m, f := newMock()
		m.faults["put"] = []fault{answer(c.status, c.code)}
		err := f.WriteFile(t.Context(), "x", nil)
		if !errors.Is(err, c.want) || !strings.Contains(err.Error(), "write s3://b/p/x: ") || !strings.Contains(err.Error(), c.code) {
			t.Errorf("%d %s: %v", c.status, c.code, err)
		}
	}
}

func TestRetriesEnd(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		m, f := newMock()
		m.faults["part"] = slices.Repeat([]fault{hang}, 100)
		began := time.Now()
		err := f.WriteFile(t.Context(), "x", randomBytes(1500))
		if err == nil || !strings.Contains(err.Error(), "no answer") || time.Since(began) > 5*time.Minute || m.calls["part"] != maxTries {
			t.Errorf("after %s and %d tries: %v", time.Since(began), m.calls["part"], err)
		}
		if len(m.uploads)+len(m.objects) > 0 {
			t.Errorf("%d uploads and %d objects are left", len(m.uploads), len(m.objects))
		}
	})
}

// A retry finds an object, but it is another writer's.
func TestLostRequestIsNoSuccess(t *testing.T) {
	for op, size := range map[string]int{"put": 10, "complete": 1500} {
		bubble.Run(t, func(t *testing.T) {
			m, f := newMock()
			m.faults[op] = []fault{func(*http.Request, func() *http.Response) (*http.Response, error) {
				m.objects["p/x"] = object{token: "another's"}
				return nil, errReset
			}}
			if err := f.WriteFile(t.Context(), "x", randomBytes(size)); !errors.Is(err, fs.ErrExist) {
				t.Errorf("%s: %v", op, err)
			}
		})
	}
}

func TestCarelessCompletionReplacesNothing(t *testing.T) {
	m, f := newMock()
	m.careless = "complete"
	useAll(t, f)
}

func TestDownloadWaitsForItsReader(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 3*time.Hour)
		m, f := newMock()
		m.objects["p/x"] = object{[][]byte{randomBytes(100)}, "first"}
		m.faults["get"] = []fault{cutBody(50, errReset)}
		r, err := f.Store.Open(t.Context(), "p/x")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		time.Sleep(time.Hour)
		if _, err := io.ReadFull(r, make([]byte, 50)); err != nil || m.calls["get"] != 1 {
			t.Fatalf("after %d requests: %v", m.calls["get"], err)
		}
		m.objects["p/x"] = object{[][]byte{randomBytes(100)}, "second"}
		if _, err := io.ReadAll(r); err == nil || !strings.Contains(err.Error(), "replaced") {
			t.Errorf("halves of two objects: %v", err)
		}
	})
}

// TestSettings sends nothing.
func TestSettings(t *testing.T) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	file := filepath.Join(t.TempDir(), "config")
	const profile = "[profile far]\nregion = eu-north-1\nendpoint_url = http://127.0.0.1:1\naws_access_key_id = id\naws_secret_access_key = secret\n"
	if err := os.WriteFile(file, []byte(profile), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file+".none")
	t.Setenv("AWS_PROFILE", "far")
	f, err := Open(t.Context(), "s3://b/some/prefix/")
	if err != nil {
		t.Fatal(err)
	}
	o := f.Store.(*bucket).client.Options()
	if f.String() != "s3://b/some/prefix" || o.Region != "eu-north-1" || *o.BaseEndpoint != "http://127.0.0.1:1" || !o.UsePathStyle {
		t.Errorf("%s in %s at %s", f, o.Region, *o.BaseEndpoint)
	}
	for _, url := range []string{"s3://", "s3:///p", "s3://host:9000/b", "s3://b/p/../q", "s3://b//p"} {
		if _, err := Open(t.Context(), url); err == nil {
			t.Errorf("%s is taken", url)
		}
	}
}
