package kv

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// HTTPHandler serves /v1/kv/, /v1/import and /v1/ping. Keys and buckets are one segment of
// the path each and may hold any bytes, percent-encoded, slashes too.
func (k *KV) HTTPHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := k.serveHTTP(w, httpguard.Decompressed(w, r)); err != nil {
			problem.Write(w, r, err)
		}
	})
}

// httpRoutes are the operations, by path and method. HEAD is where GET is.
var httpRoutes = map[string]map[string]func(*KV, http.ResponseWriter, *http.Request, Options) error{
	"/v1/kv/{bucket}/{key}": {http.MethodGet: (*KV).httpGet, http.MethodPut: (*KV).httpPut, http.MethodDelete: (*KV).httpDelete},
	"/v1/kv/{bucket}":       {http.MethodGet: (*KV).httpList, http.MethodDelete: (*KV).httpClear},
	"/v1/import":            {http.MethodPost: (*KV).httpImport},
	"/v1/ping":              {http.MethodGet: (*KV).httpPing},
}

// serveHTTP finds what r asks for, and sets its path values. A http.ServeMux would
// not do: it takes a segment that is an encoded slash for the end of the path.
func (k *KV) serveHTTP(w http.ResponseWriter, r *http.Request) error {
	path := r.URL.EscapedPath()
	if path == "/v1/import" {
		r.SetPathValue("bucket", cmp.Or(r.URL.Query().Get("bucket"), codec.DefaultBucket))
	} else if path != "/v1/ping" {
		p, err := request.ParseKVPath(r)
		if err != nil {
			return err
		}
		path = "/v1/kv/{bucket}"
		if p.HasKey {
			path = "/v1/kv/{bucket}/{key}"
		}
		r.SetPathValue("bucket", p.Bucket)
		r.SetPathValue("key", p.Key)
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	operation, ok := httpRoutes[path][method]
	if !ok {
		methods := slices.Collect(maps.Keys(httpRoutes[path]))
		if slices.Contains(methods, http.MethodGet) {
			methods = append(methods, http.MethodHead)
		}
		slices.Sort(methods)
		return problem.NotAllowed(r, strings.Join(methods, ", "))
	}
	if path != "/v1/ping" {
		if err := codec.CheckBucket(r.PathValue("bucket")); err != nil {
			return err
		}
	}
	if err := request.Check(r, method+" "+path); err != nil {
		return err
	}
	o, err := httpOptions(r)
	if err != nil {
		return err
	}
	return operation(k, w, r, o)
}

func (k *KV) httpGet(w http.ResponseWriter, r *http.Request, o Options) error {
	obj, err := k.Get(r.Context(), r.PathValue("bucket"), []byte(r.PathValue("key")), o)
	if err != nil {
		return err
	}
	if c := request.ConditionsOf(r); !c.None() && len(obj.Siblings) == 0 { // preconditions apply only to a response that would be 200
		known, err := c.Read(isTag(&obj))
		if err != nil {
			return err
		}
		if known {
			writeContext(w, &obj)
			w.WriteHeader(http.StatusNotModified)
			return nil
		}
	}
	return writeObject(w, &obj)
}

// readValue reads a body of up to the size of a value.
func readValue(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, codec.MaxValue))
	_, tooLarge := errors.AsType[*http.MaxBytesError](err)
	if _, refused := errors.AsType[*wire.Error](err); err != nil && !tooLarge && !refused {
		return nil, wire.Errorf(wire.BadRequest, "read the value: %v", err)
	}
	return value, err
}

func (k *KV) httpPut(w http.ResponseWriter, r *http.Request, o Options) error {
	value, err := readValue(w, r)
	if err != nil {
		return err
	}
	if value, o.hash, err = k.typedValue(r, value); err != nil {
		return err
	}
	if c := request.ConditionsOf(r); c.None() {
		err = k.Put(r.Context(), r.PathValue("bucket"), []byte(r.PathValue("key")), value, o)
	} else {
		_, err = k.putUnder(r, c, value, o)
	}
	if err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (k *KV) httpDelete(w http.ResponseWriter, r *http.Request, o Options) error {
	c := request.ConditionsOf(r)
	if c.None() {
		old, err := k.Delete(r.Context(), r.PathValue("bucket"), []byte(r.PathValue("key")), o)
		if err != nil {
			return err
		}
		return writeObject(w, &old)
	}
	o.Expires = time.UnixMilli(1) // a value that has expired is a deleted one
	old, err := k.putUnder(r, c, nil, o)
	switch {
	case old == nil && (err == nil || errors.Is(err, ErrUnmet)):
		return ErrNotFound
	case err != nil:
		return err
	}
	return writeObject(w, old)
}

func (k *KV) httpClear(w http.ResponseWriter, r *http.Request, o Options) error {
	if r.URL.Query().Has("key") { // valid on other routes; ignoring it here would delete every key
		return wire.Errorf(wire.BadRequest, "this would clear the whole bucket: to delete one key, write it in the path, as /v1/kv/{bucket}/{key}")
	}
	res, err := k.Clear(r.Context(), r.PathValue("bucket"), o)
	if err == nil && !res.Complete {
		err = wire.Errorf(wire.Unavailable, "%d partitions could not be listed and %d keys not be deleted", len(res.Missing), res.Failed)
	}
	if err != nil {
		return &problem.Extended{Err: err, Extra: res.members()}
	}
	return writeJSON(w, http.StatusOK, res.members())
}

// members returns c as JSON members, for both a success and a problem document.
func (c *Cleared) members() map[string]any {
	keys := make([]textItem, len(c.Keys))
	for i, key := range c.Keys {
		keys[i].Key, keys[i].Encoding = jsonText(key)
	}
	m := map[string]any{"complete": c.Complete, "missing": c.Missing, "deleted": c.Deleted, "failed": c.Failed, "failed_keys": keys}
	if c.Missing == nil {
		m["missing"] = []ring.Partition{}
	}
	if c.Err != nil {
		m["reason"] = c.Err.Error()
	}
	return m
}

func (k *KV) httpPing(w http.ResponseWriter, r *http.Request, o Options) error {
	query := r.URL.Query()
	p, err := k.Ping(r.Context(), cmp.Or(query.Get("bucket"), codec.DefaultBucket), []byte(query.Get("key")), o)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, map[string]any{
		"partition": p.Partition, "index": p.Partition.Index(k.cluster.Ring().Q()), "node": p.Name, "node_id": p.Node,
	})
}

func writeJSON(w http.ResponseWriter, status int, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // the caller has gone: nothing to do about it
	return nil
}
