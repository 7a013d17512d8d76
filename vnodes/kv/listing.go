package kv

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// NDJSON is the content type of a listing: one JSON document on each line.
const NDJSON = "application/x-ndjson"

// listBuffer is how many bytes of a listing are written at once.
const listBuffer = 64 << 10

// textItem is a key or value in JSON: as text if it is UTF-8, else as base64,
// and Encoding says so.
type textItem struct {
	Key      string `json:"key"`
	Encoding string `json:"encoding,omitempty"`
}

// listLine is a line of a listing: one key or one value.
type listLine struct {
	Partition ring.Partition `json:"partition"`
	Node      string         `json:"node"`
	Key       *string        `json:"key,omitempty"`
	Value     *string        `json:"value,omitempty"`
	Encoding  string         `json:"encoding,omitempty"`
}

// listEnd is the last line of a listing.
type listEnd struct {
	Complete bool             `json:"complete"`
	Missing  []ring.Partition `json:"missing"`
	Next     string           `json:"next,omitempty"`
	Error    *problem.Problem `json:"error,omitempty"`
}

// listing writes a bucket's items as they come.
type listing struct {
	kv      *KV
	w       http.ResponseWriter
	buf     *bufio.Writer
	enc     *json.Encoder
	values  bool
	started bool
	next    string // the cursor of the next page
	names   map[ring.NodeID]string
}

// httpList lists a bucket. For HEAD it sends only the headers.
func (k *KV) httpList(w http.ResponseWriter, r *http.Request, o Options) error {
	if r.Method == http.MethodHead && r.URL.Query().Has("list") {
		w.Header().Set("Content-Type", NDJSON)
		return nil
	}
	l := &listing{kv: k, w: w, names: map[ring.NodeID]string{}}
	l.buf = bufio.NewWriterSize(flushWriter{w}, listBuffer)
	l.enc = json.NewEncoder(l.buf)
	l.enc.SetEscapeHTML(false)
	list := k.Keys
	switch what := r.URL.Query().Get("list"); what {
	case "keys":
	case "values":
		l.values = true
		list = k.Values
	default:
		return wire.Errorf(wire.BadRequest, "list=%s is not known: ask for list=keys or list=values", what)
	}
	if q := r.URL.Query(); q.Has("prefix") || q.Has("limit") || q.Has("cursor") {
		return l.page(r, o)
	}
	cover, err := list(r.Context(), r.PathValue("bucket"), o, l.item)
	if err != nil && !l.started {
		return err
	}
	l.end(cover, err)
	return nil
}

// page writes one page of keys, in order.
func (l *listing) page(r *http.Request, o Options) error {
	if l.values {
		return wire.Errorf(wire.BadRequest, "prefix, limit and cursor work only with list=keys")
	}
	limit, err := request.Limit(r, defaultPageKeys, maxPageKeys)
	if err != nil {
		return err
	}
	query := r.URL.Query()
	from, err := base64.RawURLEncoding.DecodeString(query.Get("cursor"))
	if err != nil {
		return wire.Errorf(wire.BadRequest, `invalid cursor: pass "next" from the last line of the previous page`)
	}
	page, err := l.kv.Page(r.Context(), r.PathValue("bucket"), PageQuery{Prefix: []byte(query.Get("prefix")), From: from, Limit: limit}, o)
	if err != nil {
		return err
	}
	for i := 0; i < len(page.Entries) && err == nil; i++ {
		err = l.item(&page.Entries[i])
	}
	l.next = base64.RawURLEncoding.EncodeToString(page.Next)
	l.end(page.Coverage, err)
	return nil
}

// start sends the header: from then on errors go into the last line.
func (l *listing) start() {
	if !l.started {
		l.started = true
		l.w.Header().Set("Content-Type", NDJSON)
		l.w.Header().Set("Cache-Control", "no-store")
		l.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the lines back
		l.w.WriteHeader(http.StatusOK)
	}
}

func (l *listing) item(e *Entry) error {
	l.start()
	name, ok := l.names[e.Node]
	if !ok {
		name = l.kv.cluster.NodeName(e.Node)
		l.names[e.Node] = name
	}
	line := listLine{Partition: e.Partition, Node: name}
	var text string
	if l.values {
		text, line.Encoding = jsonText(e.Value)
		line.Value = &text
	} else {
		text, line.Encoding = jsonText(e.Key)
		line.Key = &text
	}
	return l.enc.Encode(&line)
}

func (l *listing) end(cover Coverage, err error) {
	l.start()
	last := listEnd{Complete: cover.Complete, Missing: cover.Missing, Next: l.next}
	if err != nil {
		p := problem.From(err)
		last.Complete = false
		last.Error = &p
	}
	if l.enc.Encode(&last) == nil {
		_ = l.buf.Flush() // the caller has gone: nothing to do about it
	}
}

// flushWriter flushes after every write.
type flushWriter struct{ w http.ResponseWriter }

func (f flushWriter) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	if err == nil {
		_ = http.NewResponseController(f.w).Flush() // not every ResponseWriter can
	}
	return n, err
}

// jsonText is b as JSON can carry it.
func jsonText(b []byte) (text, encoding string) {
	if utf8.Valid(b) {
		return string(b), ""
	}
	return base64.StdEncoding.EncodeToString(b), "base64"
}
