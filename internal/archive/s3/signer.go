package s3

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
)

// signer signs only the headers that say what a request means. The SDK signs nearly all, also those that concern only
// the transport, such as Accept-Encoding and Content-Length. A proxy or a load balancer may rewrite those, and the
// server then refuses the request with 403.
type signer struct{ next sdk.HTTPSignerV4 }

// mustBeSigned reports whether S3 requires a header's signature, or data would be at risk if a proxy dropped it.
func mustBeSigned(header string) bool {
	header = strings.ToLower(header)
	switch header {
	case "content-md5", "content-type", "range":
		return true
	}
	return strings.HasPrefix(header, "x-amz-") || strings.HasPrefix(header, "if-")
}

// SignHTTP implements sdk.HTTPSignerV4.
func (s signer) SignHTTP(ctx context.Context, keys aws.Credentials, r *http.Request, payloadHash, service, region string,
	at time.Time, options ...func(*v4.SignerOptions),
) error {
	all, length := r.Header, r.ContentLength
	r.Header = all.Clone()
	maps.DeleteFunc(r.Header, func(header string, _ []string) bool { return !mustBeSigned(header) })
	r.ContentLength = 0
	err := s.next.SignHTTP(ctx, keys, r, payloadHash, service, region, at, options...)
	maps.Copy(all, r.Header) // with the signature
	r.Header = all
	r.ContentLength = length
	return err
}
