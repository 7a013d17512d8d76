package admin

import (
	"net/http"
	"strings"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// BucketView is one entry of the answer to GET /v1/buckets.
type BucketView struct {
	Bucket string `json:"bucket"`
	wire.BucketProps
}

func (a *api) getBuckets(w http.ResponseWriter, r *http.Request) {
	buckets, err := a.node.Buckets(r.Context())
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	writeJSON(w, http.StatusOK, orEmpty(buckets))
}

func (a *api) getBucket(w http.ResponseWriter, r *http.Request) {
	props, err := a.node.Bucket(r.Context(), r.PathValue("bucket"))
	writeResult(w, r, props, err)
}

func (a *api) putBucket(w http.ResponseWriter, r *http.Request) {
	var change wire.BucketChange
	if err := readJSON(w, r, &change); err != nil {
		problem.Write(w, r, err)
		return
	}
	name := r.PathValue("bucket")
	a.log.Info("change of a bucket asked for", "bucket", name)
	props, err := a.node.SetBucket(r.Context(), name, change)
	writeResult(w, r, props, err)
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
