package kv

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
)

// ContextHeader carries the causal context: in a response that of the read, in a PUT or DELETE that of the
// read it is based on. The ETag is the same value in quotes.
const ContextHeader = "X-Ringcore-Context"

// TypeHeader is "hash" where the body of a response or a PUT is a hash, as a JSON object.
const TypeHeader = "X-Ringcore-Type"

// typedValue converts the body of a PUT to the value that is stored.
func (k *KV) typedValue(r *http.Request, body []byte) (value []byte, hash bool, err error) {
	switch kind := r.Header.Get(TypeHeader); kind {
	case "", codec.TypeString:
		return body, false, nil
	case codec.TypeHash:
		reserved, err := reserveFor(r.Context(), body)
		if err != nil {
			return nil, false, err
		}
		defer reserved.Release()
		var h codec.Hash
		err = document.JSON(body, &h)
		if err = cmp.Or(err, h.Check()); err != nil {
			return nil, false, wire.Errorf(wire.BadRequest, "the body is not a hash: %v", err)
		}
		return codec.AppendHash(nil, h), true, k.call.CheckPrograms(r.PathValue("bucket"))
	default:
		return nil, false, wire.Errorf(wire.BadRequest, "%s is %q: write string or hash", TypeHeader, kind)
	}
}

// httpOptions reads a request's query parameters, and its context.
func httpOptions(r *http.Request) (Options, error) {
	q := r.URL.Query()
	var o Options
	var errs [8]error
	o.R, errs[0] = param(q, "r", wire.ParseQuorum)
	o.W, errs[1] = param(q, "w", wire.ParseQuorum)
	o.PR, errs[2] = param(q, "pr", wire.ParseQuorum)
	o.PW, errs[3] = param(q, "pw", wire.ParseQuorum)
	o.Timeout, errs[4] = param(q, "timeout", ParseTimeout)
	o.Expires, errs[5] = param(q, "expires", parseTime)
	if q.Has("sloppy") {
		o.Sloppy, errs[6] = param(q, "sloppy", parseBool)
		o.Strict = !o.Sloppy
	}
	o.Context, errs[7] = codec.ParseContext(r.Header.Get(ContextHeader))
	return o, errors.Join(errs[:]...)
}

// param reads one parameter, and names it if it cannot be read.
func param[T any](q url.Values, name string, parse func(string) (T, error)) (T, error) {
	v, err := parse(q.Get(name))
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return v, wire.Errorf(e.Code, "%s: %s", name, e.Message)
	}
	return v, err
}

// parseTime parses an expiry time. The empty text means never.
func parseTime(s string) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	at, err := time.Parse(time.RFC3339, s)
	if err != nil || at.IsZero() {
		return at, wire.Errorf(wire.BadRequest, "%q is no time: write it as 2027-01-02T03:04:05Z, and a + in it as %%2B", s)
	}
	return at, nil
}

// parseBool reads a flag of a query; one without a value is set.
func parseBool(s string) (bool, error) {
	if s == "" {
		return true, nil
	}
	b, err := strconv.ParseBool(s)
	if err != nil {
		return false, wire.Errorf(wire.BadRequest, "%q is neither true nor false", s)
	}
	return b, nil
}

// isTag returns a matcher for obj's current ETags: any context that includes obj's.
func isTag(obj *Object) func(tag string) bool {
	return func(tag string) bool {
		seen, err := codec.ParseContext(tag)
		return err == nil && seen.Includes(obj.Context)
	}
}

// putUnder stores a value if the conditions of r hold, and returns what was there before; nil
// if nothing. It is as exact as PutIf.
func (k *KV) putUnder(r *http.Request, c request.Conditions, value []byte, o Options) (old *Object, err error) {
	bucket := r.PathValue("bucket")
	key := []byte(r.PathValue("key"))
	if c.Match != nil && len(c.Match.List) == 1 {
		if o.Context, err = codec.ParseContext(c.Match.List[0].Text); err != nil {
			return nil, err // not an ETag of this service: a client error
		}
	}
	if cond := oneCondition(c); cond != 0 {
		out, err := k.PutIf(r.Context(), bucket, key, value, cond, o)
		if err == nil && !out.Applied {
			err = ErrUnmet
		}
		return out.Old, err
	}
	for range caller.UnmetTries {
		now, err := k.Stat(r.Context(), bucket, key, o)
		cond := codec.IfExists | codec.IfUnchanged
		if errors.Is(err, ErrNotFound) {
			cond = codec.IfAbsent
			err = nil
		}
		if err != nil {
			return nil, err
		}
		exists := cond != codec.IfAbsent
		if !c.Write(exists, isTag(&now)) {
			if exists {
				old = &now
			}
			return old, ErrUnmet
		}
		o.Context = now.Context
		if out, err := k.PutIf(r.Context(), bucket, key, value, cond, o); err != nil || out.Applied {
			return out.Old, err
		}
	}
	return nil, wire.Errorf(wire.Conflict, "others kept writing the key: try again")
}

// oneCondition is c as PutIf takes it: If-None-Match: * for no value, If-Match: * for any, and
// If-Match with one ETag for that of a read; 0 if it is none of these.
func oneCondition(c request.Conditions) codec.Cond {
	switch match, none := c.Match, c.NoneMatch; {
	case match == nil && none.Any:
		return codec.IfAbsent
	case match == nil || none != nil:
		return 0
	case match.Any:
		return codec.IfExists
	case len(match.List) == 1 && !match.List[0].Weak:
		return codec.IfExists | codec.IfUnchanged
	}
	return 0
}

// writeContext sets the headers that carry obj's causal context.
func writeContext(w http.ResponseWriter, obj *Object) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	seen := obj.Context.String()
	h.Set(ContextHeader, seen)
	h.Set("ETag", `"`+seen+`"`)
}

// writeObject answers with a value, or with all of them if there are several.
func writeObject(w http.ResponseWriter, obj *Object) error {
	writeContext(w, obj)
	h := w.Header()
	h.Set("Accept-Ranges", "none")
	if len(obj.Siblings) > 0 {
		values := make([][]byte, len(obj.Siblings)) // base64 in JSON
		for i := range obj.Siblings {
			values[i] = obj.Siblings[i].Value
		}
		return writeJSON(w, http.StatusMultipleChoices, values)
	}
	h.Set("Content-Type", "application/octet-stream")
	if obj.Fields != nil {
		h.Set("Content-Type", "application/json")
		h.Set(TypeHeader, codec.TypeHash)
		obj.Fields = nil // a reader that stalls must not keep them
	}
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Length", strconv.Itoa(len(obj.Value)))
	if !obj.Expires.IsZero() {
		h.Set("Expires", obj.Expires.UTC().Format(http.TimeFormat))
	}
	_, _ = w.Write(obj.Value) // the caller has gone: nothing to do about it
	return nil
}
