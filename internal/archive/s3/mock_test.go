package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/ringcore/ringcore/internal/archive/store"
)

const tokenHeader = "X-Amz-Meta-" + tokenKey

// mock is the client's HTTP transport and an S3 server with one bucket, so that no socket is opened.
type mock struct {
	mu       sync.Mutex
	objects  map[string]object
	uploads  map[string]*object // by id, which is the key
	faults   map[string][]fault // by operation; each is used once
	calls    map[string]int
	careless string // the operation that ignores If-None-Match

	unconditional bool                // it refuses If-None-Match
	versions      map[string][]string // by key; nil unless the bucket is versioned

	listing  listing
	pageSize int
	listed   int // the entries of all pages so far
}

type object struct {
	parts [][]byte
	token string
}

// fault answers a request. serve runs it.
type fault func(r *http.Request, serve func() *http.Response) (*http.Response, error)

func newMock() (*mock, store.Folder) {
	m := &mock{objects: map[string]object{}, uploads: map[string]*object{}, faults: map[string][]fault{}, calls: map[string]int{}, pageSize: 3}
	return m, mockFolder(m)
}

func mockFolder(client aws.HTTPClient) store.Folder {
	b := newBucket(aws.Config{
		BaseEndpoint: aws.String("http://127.0.0.1:1"), HTTPClient: client,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return testKeys, nil
		}),
	}, "b")
	b.partSize = 1000
	return store.Folder{Store: b, Path: "p"}
}

func operation(r *http.Request) string {
	switch q := r.URL.Query(); {
	case q.Has("list-type"):
		return "list"
	case q.Has("versions"):
		return "versions"
	case q.Has("uploads"):
		return "begin"
	case q.Has("uploadId"):
		return map[string]string{"PUT": "part", "POST": "complete", "DELETE": "abort"}[r.Method]
	}
	return strings.ToLower(r.Method)
}

func (m *mock) Do(r *http.Request) (*http.Response, error) {
	op := operation(r)
	serve := func() *http.Response {
		w := httptest.NewRecorder()
		m.serve(w, r, op)
		return w.Result()
	}
	m.mu.Lock()
	m.calls[op]++
	faults := m.faults[op]
	if len(faults) > 0 {
		m.faults[op] = faults[1:]
	}
	m.mu.Unlock()
	if len(faults) > 0 {
		return faults[0](r, serve)
	}
	return serve(), nil
}

func (m *mock) serve(w http.ResponseWriter, r *http.Request, op string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := strings.TrimPrefix(r.URL.Path, "/b/")
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	sum := md5.Sum(body)
	o, exists := m.objects[key]
	u := m.uploads[key]
	if m.serveVersions(w, r, op, key) {
		return
	}
	switch {
	case m.unconditional && r.Header.Get("If-None-Match") != "":
		writeError(w, 501, "NotImplemented")
	case (op == "put" || op == "part") && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]):
		writeError(w, 400, "InvalidDigest")
	case (op == "part" || op == "complete") && u == nil:
		writeError(w, 404, "NoSuchUpload")
	case exists && r.Header.Get("If-None-Match") == "*" && op != m.careless:
		writeError(w, 412, "PreconditionFailed")
	case op == "put":
		m.objects[key] = object{[][]byte{body}, r.Header.Get(tokenHeader)}
	case op == "begin":
		m.uploads[key] = &object{token: r.Header.Get(tokenHeader)}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>", key)
	case op == "part":
		n, _ := strconv.Atoi(r.URL.Query().Get("partNumber"))
		u.parts = append(u.parts[:n-1], body)
	case op == "complete":
		m.objects[key] = *u
		delete(m.uploads, key)
		fmt.Fprint(w, "<CompleteMultipartUploadResult/>")
	case op == "abort":
		delete(m.uploads, key)
	case op == "delete":
		delete(m.objects, key)
	case op == "list":
		m.list(w, r)
	case !exists:
		writeError(w, 404, "NoSuchKey")
	default:
		w.Header().Set(tokenHeader, o.token)
		w.Header().Set("ETag", strconv.Quote(o.token))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(slices.Concat(o.parts...)))
	}
}

// listing is how a server lists.
type listing int

const (
	sorted   listing = iota // as Amazon's general purpose buckets do
	shuffled                // as its directory buckets may, which also refuse start-after, and a prefix that is no folder
	reversed                // start-after is a position in that order, as with rclone, which goes by the files' ages
)

// list leaves the keys of other folders in their pages, so that some pages are empty.
func (m *mock) list(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	prefix, after := q.Get("prefix"), q.Get("start-after")
	if m.listing == shuffled && (after != "" || prefix != "" && !strings.HasSuffix(prefix, "/")) {
		writeError(w, 400, "InvalidRequest")
		return
	}
	entries := m.entries(prefix, q.Get("delimiter"))
	if m.listing == reversed {
		entries = entries[slices.Index(entries, after)+1:]
		after = ""
	}
	from, _ := strconv.Atoi(q.Get("continuation-token"))
	to := min(from+m.pageSize, len(entries))
	fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>%d</NextContinuationToken>", to < len(entries), to)
	for _, name := range entries[min(from, to):to] {
		if !strings.HasPrefix(name, prefix) || name <= after {
			continue
		}
		m.listed++
		if q.Has("delimiter") && name != prefix && strings.HasSuffix(name, "/") {
			fmt.Fprintf(w, "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", name)
		} else {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", name, len(slices.Concat(m.objects[name].parts...)))
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// entries returns all keys in the order of the listing. With a delimiter, those in a subfolder of prefix become one entry.
func (m *mock) entries(prefix, delimiter string) []string {
	ranks := map[string]string{}
	for key := range m.objects {
		rest, below := strings.CutPrefix(key, prefix)
		if folder, _, deeper := strings.Cut(rest, "/"); below && deeper && delimiter != "" {
			key = prefix + folder + "/"
		}
		ranks[key] = key
		if m.listing == shuffled {
			sum := md5.Sum([]byte(key))
			ranks[key] = string(sum[:])
		}
	}
	entries := slices.SortedFunc(maps.Keys(ranks), func(a, b string) int { return strings.Compare(ranks[a], ranks[b]) })
	if m.listing == reversed {
		slices.Reverse(entries)
	}
	return entries
}

func writeError(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>says the mock</Message></Error>", code)
}

func answer(status int, code string) fault {
	return func(*http.Request, func() *http.Response) (*http.Response, error) {
		w := httptest.NewRecorder()
		writeError(w, status, code)
		return w.Result(), nil
	}
}

var errReset = errors.New("connection reset by peer")

func loseReply(_ *http.Request, serve func() *http.Response) (*http.Response, error) {
	serve()
	return nil, errReset
}

func hang(r *http.Request, _ func() *http.Response) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// cutBody ends a reply's body after some bytes: with err, or if that is nil by stalling.
func cutBody(after int64, err error) fault {
	return func(r *http.Request, serve func() *http.Response) (*http.Response, error) {
		res := serve()
		res.Body = io.NopCloser(io.MultiReader(io.LimitReader(res.Body, after), &brokenReader{r.Context(), err}))
		return res, nil
	}
}

type brokenReader struct {
	ctx context.Context
	err error
}

func (b *brokenReader) Read([]byte) (int, error) {
	if b.err != nil {
		return 0, b.err
	}
	<-b.ctx.Done()
	return 0, b.ctx.Err()
}
