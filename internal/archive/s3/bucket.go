package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// Scheme begins the URL of a folder in a bucket.
const Scheme = "s3://"

// bucket implements store.Store.
type bucket struct {
	client   *sdk.Client
	name     string
	partSize int // bytes of an upload's parts; a smaller file is one request
	refused  *refusedPurge

	lenient       bool        // see store.Lenient
	unconditional atomic.Bool // it is lenient, and the server does not know If-None-Match
}

// Lenient implements store.Lenient.
func (b *bucket) Lenient() store.Store {
	return &bucket{client: b.client, name: b.name, partSize: b.partSize, refused: b.refused, lenient: true}
}

// Open returns the folder that s3://bucket/prefix names. It sends nothing to the bucket.
func Open(ctx context.Context, url string) (store.Folder, error) {
	name, prefix, _ := strings.Cut(strings.TrimPrefix(url, Scheme), "/")
	prefix = strings.TrimRight(prefix, "/")
	if name == "" || strings.ContainsAny(name, ":@? ") {
		return store.Folder{}, errors.New("it names no bucket: write s3://bucket/prefix, and set AWS_ENDPOINT_URL for another server than Amazon's")
	}
	if prefix != "" && path.Clean("/"+prefix) != "/"+prefix {
		return store.Folder{}, errors.New(`its prefix has an empty, "." or ".." part`)
	}
	cfg, err := loadConfig(ctx)
	if err != nil {
		return store.Folder{}, fmt.Errorf("read the AWS settings: %w", err)
	}
	cfg.Credentials = rereading(cfg.Credentials)
	return store.Folder{Store: newBucket(cfg, name), Path: prefix}, nil
}

func newBucket(cfg aws.Config, name string) *bucket {
	client := sdk.NewFromConfig(cfg, func(o *sdk.Options) {
		o.Region = cmp.Or(o.Region, "us-east-1")
		o.UsePathStyle = o.BaseEndpoint != nil // other servers seldom have a DNS name for each bucket
		o.Retryer = aws.NopRetryer{}
		o.RetryMaxAttempts = 0
		o.HTTPSignerV4 = signer{o.HTTPSignerV4}
		// Uploads carry Content-MD5, which all servers know, unlike the SDK's trailing checksums.
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	})
	return &bucket{client: client, name: name, partSize: 8 << 20, refused: new(refusedPurge)}
}

func (b *bucket) URL(name string) string { return strings.TrimSuffix(Scheme+b.name+"/"+name, "/") }
