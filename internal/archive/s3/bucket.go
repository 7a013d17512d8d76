package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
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

// List asks for a short page first, since most callers want only the first file.
func (b *bucket) List(ctx context.Context, dir, after string) iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) {
		in := sdk.ListObjectsV2Input{Bucket: &b.name, MaxKeys: aws.Int32(8)}
		if dir != "" {
			in.Prefix = aws.String(dir + "/")
		}
		if after != "" {
			in.StartAfter = &after
		}
		for {
			page, err := call(ctx, firstPatience, func(t *try) (*sdk.ListObjectsV2Output, error) { return b.client.ListObjectsV2(t.ctx, &in) })
			if errors.Is(err, fs.ErrNotExist) {
				err = &refusal{err.Error() + " (is that an S3 server?)", store.ErrUnsuitable}
			}
			if err != nil {
				yield(store.File{}, err)
				return
			}
			for _, o := range page.Contents {
				name := aws.ToString(o.Key)
				if !strings.HasSuffix(name, "/") && !yield(store.File{Name: name, Size: aws.ToInt64(o.Size)}, nil) { // consoles mark folders so
					return
				}
			}
			if !aws.ToBool(page.IsTruncated) {
				return
			}
			if next := aws.ToString(page.NextContinuationToken); next == "" || next == aws.ToString(in.ContinuationToken) {
				yield(store.File{}, fmt.Errorf("%w: its listing does not advance", store.ErrUnsuitable))
				return
			}
			in.ContinuationToken = page.NextContinuationToken
			in.MaxKeys = nil
		}
	}
}
