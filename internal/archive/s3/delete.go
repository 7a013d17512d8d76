package s3

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
)

// purgePause is how long no version is deleted after the server has refused that.
const purgePause = time.Hour

// refusedPurge is the server's last refusal to delete a version.
type refusedPurge struct {
	mu  sync.Mutex // held to read or set the fields
	err error
	at  time.Time
}

func (r *refusedPurge) set(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
	r.at = time.Now()
}

// KeptVersions implements store.Versioned.
func (b *bucket) KeptVersions() error {
	b.refused.mu.Lock()
	defer b.refused.mu.Unlock()
	if time.Since(b.refused.at) > purgePause {
		return nil
	}
	return b.refused.err
}

// Delete also deletes the versions that a versioned bucket keeps. If it may not, the file is gone all the same: the
// bucket's owner may want to keep them.
func (b *bucket) Delete(ctx context.Context, name string) error {
	hidden, err := b.deleteVersion(ctx, name, nil)
	if err != nil || !hidden || b.KeptVersions() != nil {
		return err
	}
	err = b.purge(ctx, name)
	if _, refused := errors.AsType[*refusal](err); refused {
		b.refused.set(err)
		return nil
	}
	return err
}

// deleteVersion deletes a version, or with nil the object. It reports whether that has only put a marker over it.
func (b *bucket) deleteVersion(ctx context.Context, name string, version *string) (hidden bool, _ error) {
	out, err := call(ctx, firstPatience, func(t *try) (*sdk.DeleteObjectOutput, error) {
		return b.client.DeleteObject(t.ctx, &sdk.DeleteObjectInput{Bucket: &b.name, Key: &name, VersionId: version})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && aws.ToBool(out.DeleteMarker), err
}

// purge deletes the versions of a deleted object. The markers go last: without them the object would be back.
func (b *bucket) purge(ctx context.Context, name string) error {
	var versions, markers []*string
	in := sdk.ListObjectVersionsInput{Bucket: &b.name, Prefix: &name}
	seen := make(map[[2]string]bool) // the pages' markers
	for more := true; more; {        // the versions of longer names may come first
		page, err := call(ctx, firstPatience, func(t *try) (*sdk.ListObjectVersionsOutput, error) { return b.client.ListObjectVersions(t.ctx, &in) })
		if err != nil {
			return err
		}
		for _, v := range page.Versions {
			if aws.ToString(v.Key) == name && !aws.ToBool(v.IsLatest) { // the latest is of a writer who came since
				versions = append(versions, v.VersionId)
			}
		}
		for _, m := range page.DeleteMarkers {
			if aws.ToString(m.Key) == name {
				markers = append(markers, m.VersionId)
			}
		}
		next := [2]string{aws.ToString(page.NextKeyMarker), aws.ToString(page.NextVersionIdMarker)}
		more = aws.ToBool(page.IsTruncated) && !seen[next]
		seen[next] = true
		in.KeyMarker = page.NextKeyMarker
		in.VersionIdMarker = page.NextVersionIdMarker
	}
	for _, version := range slices.Concat(versions, markers) {
		if _, err := b.deleteVersion(ctx, name, version); err != nil {
			return err
		}
	}
	return nil
}
