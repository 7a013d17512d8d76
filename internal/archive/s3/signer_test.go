package s3

import (
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// proxy changes each request, and passes it to a server that checks its signature.
type proxy struct {
	change func(*http.Request)
	server *mock
}

var testKeys = aws.Credentials{AccessKeyID: "test", SecretAccessKey: "test"}

func behindProxy(change func(*http.Request)) store.Folder {
	server, _ := newMock()
	return mockFolder(proxy{change, server})
}

func (p proxy) Do(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	p.change(r)
	if !signatureMatches(r) {
		return answer(http.StatusForbidden, "SignatureDoesNotMatch")(r, nil)
	}
	return p.server.Do(r)
}

// signatureMatches signs the headers that r names as signed, with the values that they have now.
func signatureMatches(r *http.Request) bool {
	_, signed, _ := strings.Cut(r.Header.Get("Authorization"), "SignedHeaders=")
	signed, _, _ = strings.Cut(signed, ",")
	again := r.Clone(r.Context())
	again.Header = http.Header{}
	again.ContentLength = 0
	for name := range strings.SplitSeq(signed, ";") {
		if name == "content-length" {
			again.ContentLength = r.ContentLength
		} else if value := r.Header.Get(name); value != "" {
			again.Header.Set(name, value)
		}
	}
	at, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	err := signer.SignHTTP(r.Context(), testKeys, again, r.Header.Get("X-Amz-Content-Sha256"), "s3", "us-east-1", at)
	return err == nil && again.Header.Get("Authorization") == r.Header.Get("Authorization")
}

func TestProxyMayChangeHeadersOfTheTransport(t *testing.T) {
	for name, change := range map[string]func(*http.Request){
		"nothing":          func(*http.Request) {},
		"Accept-Encoding":  func(r *http.Request) { r.Header.Set("Accept-Encoding", "identity,gzip(gfe)") },
		"Content-Length":   func(r *http.Request) { r.ContentLength = -1 }, // it sends the body in chunks
		"the SDK's counts": func(r *http.Request) { r.Header.Del("Amz-Sdk-Request"); r.Header.Del("Amz-Sdk-Invocation-Id") },
	} {
		t.Run(name, func(t *testing.T) { useAll(t, behindProxy(change)) })
	}
}

// Without these headers an upload could replace a file, or be stored damaged.
func TestProxyMayNotDropConditionsOrChecksums(t *testing.T) {
	for _, name := range []string{"If-None-Match", "Content-MD5", tokenHeader} {
		f := behindProxy(func(r *http.Request) { r.Header.Del(name) })
		if err := f.WriteFile(t.Context(), "x", []byte("x")); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("without %s: %v", name, err)
		}
	}
}
