package admin

import (
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/admin/console"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

func (a *api) getIndex(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Vary", "Accept")
	if console.WantsPage(r) {
		a.console.ServePage(w, r)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, a.index)
}

// getConsole answers for the console's files.
func (a *api) getConsole(w http.ResponseWriter, r *http.Request) {
	if !a.console.Serve(w, r) {
		a.missing(w, r)
	}
}

// missing answers 404: with an HTML page for browsers outside /v1/, else with a problem document.
func (a *api) missing(w http.ResponseWriter, r *http.Request) {
	if console.WantsPage(r) && !strings.HasPrefix(r.URL.Path, "/v1/") {
		a.console.ServeMissing(w, r)
		return
	}
	prefix := linkPrefix(r)
	hint := fmt.Sprintf("GET %.200s/ lists what there is", prefix)
	if short := strings.TrimRight(r.URL.Path, "/"); short != r.URL.Path && short != "" {
		hint = fmt.Sprintf("no path of the API ends in a slash: ask for %.200s", prefix+short)
	}
	problem.Write(w, r, wire.Errorf(wire.NotFound, "there is no %.200s; %s", prefix+r.URL.Path, hint))
}

func (a *api) getLive(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, "ok\n")
}

func (a *api) getReady(w http.ResponseWriter, r *http.Request) {
	ready, checks := a.node.Ready()
	if _, err := callerOf(r).session.Grant(); err != nil { // the details name members and files
		checks = slices.Clone(checks)
		for i := range checks {
			if checks[i].Name != "init" { // its text is constant
				checks[i].Detail = ""
			}
		}
	}
	status := http.StatusOK
	if !ready {
		status = http.StatusServiceUnavailable
	}
	writeJSON(w, r, status, readiness{Ready: ready, Node: a.node.Name(), Checks: orEmpty(checks)})
}

// getRing uses the epoch as the ETag, and answers 304 if it matches.
func (a *api) getRing(w http.ResponseWriter, r *http.Request) {
	view, err := a.node.Ring(r.Context())
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	epoch := strconv.FormatUint(view.Epoch, 10)
	known, err := request.ConditionsOf(r).Read(func(tag string) bool { return tag == epoch })
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	w.Header().Set("ETag", `"`+epoch+`"`)
	if known {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	view.Owners = orEmpty(view.Owners)
	view.Gens = orEmpty(view.Gens)
	writeJSON(w, r, http.StatusOK, view)
}

func (a *api) getMembers(r *http.Request) (any, error) {
	members, err := a.node.Members(r.Context())
	return orEmpty(members), err
}

func (a *api) getTransfers(r *http.Request) (any, error) {
	view, err := a.node.Transfers(r.Context())
	view.Active = orEmpty(view.Active)
	return view, err
}

func (a *api) getPreflist(r *http.Request) (any, error) {
	q := r.URL.Query()
	if !q.Has("key") {
		return nil, wire.Errorf(wire.BadRequest, "which key? pass ?key=K")
	}
	n := 0
	if s := q.Get("n"); s != "" {
		var err error
		n, err = strconv.Atoi(s)
		if err != nil || n < 1 || n > ring.MaxReplicas {
			return nil, wire.Errorf(wire.BadRequest, "n is %q; it can be 1 to %d", s, ring.MaxReplicas)
		}
	}
	list, err := a.preflist(r.Context(), q, n)
	return orEmpty(list), err
}

// defaultBucket is meant where none is named.
const defaultBucket = "default"

func (a *api) getServices(r *http.Request) (any, error) {
	list, err := a.node.Services(r.Context())
	return orEmpty(list), err
}

func (a *api) getCapabilities(r *http.Request) (any, error) {
	list, err := a.node.Capabilities(r.Context())
	return orEmpty(list), err
}

// openAPI is the OpenAPI document. `make docs` generates it from the routing table and the types;
// see openapitable_test.go.
//
//go:embed openapi.json
var openAPI []byte

func (a *api) getOpenAPI(w http.ResponseWriter, r *http.Request) {
	spec, err := a.withServer(openAPI, r)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(spec) // an error means that the client has gone
}

func (a *api) getBuckets(r *http.Request) (any, error) {
	buckets, err := a.node.Buckets(r.Context())
	return orEmpty(buckets), err
}

func (a *api) getBucket(r *http.Request) (any, error) {
	return a.node.Bucket(r.Context(), r.PathValue("bucket"))
}

func (a *api) putBucket(r *http.Request, change wire.BucketChange) (any, error) {
	name := r.PathValue("bucket")
	a.log.Info("change of a bucket asked for", "bucket", name)
	return a.node.SetBucket(r.Context(), name, change)
}

// slashBucket calls next for the bucket named "/". http.ServeMux treats its escaped form, %2F, as a
// trailing slash.
func (a *api) slashBucket(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(strings.ToUpper(r.URL.EscapedPath()), "%2F") {
			a.missing(w, r)
			return
		}
		r.SetPathValue("bucket", "/")
		next(w, r)
	}
}
