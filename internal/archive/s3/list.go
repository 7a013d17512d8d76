package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// List sorts for itself, and never sends StartAfter. Amazon's directory buckets promise no order and lack that
// parameter. rclone lists by age, and takes it for a position in that order. No answer shows which kind a server is.
//
// A week's archive has too many files to fetch and sort them all. So List walks the folders as on a disk, and opens
// only those that the caller gets to.
func (b *bucket) List(ctx context.Context, dir, after string) iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) { b.walk(ctx, prefixOf(dir), after, yield) }
}

// walk lists the files whose names begin with prefix, and reports whether to go on.
func (b *bucket) walk(ctx context.Context, prefix, after string, yield func(store.File, error) bool) bool {
	entries, err := b.readFolder(ctx, prefix)
	if err != nil {
		yield(store.File{}, err)
		return false
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		goOn := true
		isFolder := strings.HasSuffix(name, "/")
		switch {
		case isFolder && (name > after || strings.HasPrefix(after, name)):
			goOn = b.walk(ctx, name, after, yield)
		case !isFolder && name > after:
			goOn = yield(store.File{Name: name, Size: entries[name]}, nil)
		}
		if !goOn {
			return false
		}
	}
	return true
}

// Subfolders implements store.Tree.
func (b *bucket) Subfolders(ctx context.Context, dir string) (names []string, _ error) {
	prefix := prefixOf(dir)
	entries, err := b.readFolder(ctx, prefix)
	for entry := range entries {
		if name, isFolder := strings.CutSuffix(entry[len(prefix):], "/"); isFolder && name != "" {
			names = append(names, name)
		}
	}
	return names, err
}

func prefixOf(dir string) string {
	if dir == "" {
		return ""
	}
	return dir + "/"
}

// readFolder returns the sizes of a folder's files, by their full names. It also has the subfolders, whose names end
// with a slash. A name may be on several pages: rclone begins again when the last file of a page has been deleted.
func (b *bucket) readFolder(ctx context.Context, prefix string) (map[string]int64, error) {
	entries := make(map[string]int64)
	add := func(name string, size int64) {
		rest, inside := strings.CutPrefix(name, prefix)
		if folder, _, deeper := strings.Cut(rest, "/"); deeper { // the server may ignore the delimiter
			rest = folder + "/"
		}
		if inside && rest != "" { // consoles mark a folder with an object of its name
			entries[prefix+rest] = size
		}
	}
	in := sdk.ListObjectsV2Input{Bucket: &b.name, Delimiter: aws.String("/")}
	if prefix != "" {
		in.Prefix = &prefix
	}
	tokens := map[string]bool{"": true}
	for {
		page, err := call(ctx, firstPatience, func(t *try) (*sdk.ListObjectsV2Output, error) { return b.client.ListObjectsV2(t.ctx, &in) })
		if errors.Is(err, fs.ErrNotExist) {
			err = &refusal{err.Error() + " (is that an S3 server?)", store.ErrUnsuitable}
		}
		if err != nil {
			return nil, err
		}
		for _, o := range page.Contents {
			add(aws.ToString(o.Key), aws.ToInt64(o.Size))
		}
		for _, p := range page.CommonPrefixes {
			add(aws.ToString(p.Prefix), 0)
		}
		if !aws.ToBool(page.IsTruncated) {
			return entries, nil
		}
		next := aws.ToString(page.NextContinuationToken)
		if tokens[next] {
			return nil, fmt.Errorf("%w: its listing does not advance", store.ErrUnsuitable)
		}
		tokens[next] = true
		in.ContinuationToken = &next
	}
}
