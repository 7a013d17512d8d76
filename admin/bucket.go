package admin

import (
	"net/http"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// BucketView is one entry of the answer to GET /v1/buckets.
type BucketView struct {
	Bucket string `json:"bucket"`
	wire.BucketProps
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
