package request

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// KVPath is what a path under /v1/kv/ names.
type KVPath struct {
	Bucket, Key string
	HasKey      bool // else it names the whole bucket
}

// ParseKVPath reads r's path. The access check and the handler both use it, so they
// mean the same bucket.
func ParseKVPath(r *http.Request) (KVPath, error) {
	path := r.URL.EscapedPath()
	rest, ok := strings.CutPrefix(path, "/v1/kv/")
	bucket, key, hasKey := strings.Cut(rest, "/")
	if !ok || strings.Contains(key, "/") {
		return KVPath{}, wire.Errorf(wire.BadRequest, "%.200s is no path: there are /v1/kv/{bucket}/{key}, /v1/kv/{bucket} and /v1/ping; a key is one segment, its slashes written %%2F", path)
	}
	bucket, err := url.PathUnescape(bucket)
	if err != nil {
		return KVPath{}, wire.Errorf(wire.BadRequest, "bucket: %v", err)
	}
	if key, err = url.PathUnescape(key); err != nil {
		return KVPath{}, wire.Errorf(wire.BadRequest, "key: %v", err)
	}
	return KVPath{bucket, key, hasKey}, nil
}
