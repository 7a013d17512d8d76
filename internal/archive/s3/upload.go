package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// tokenKey names the metadata by which an upload recognizes its object.
const tokenKey = "ringcore-upload"

// abortTime is how long the removal of a failed upload's parts may take.
const abortTime = 10 * time.Second

// upload creates one object: with one request if it is small, else in parts.
type upload struct {
	ctx context.Context
	*bucket
	key, token string

	buffer []byte
	id     *string // of the multipart upload; nil before its first part
	parts  []types.CompletedPart
}

func (b *bucket) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	u := &upload{ctx: ctx, bucket: b, key: name, token: rand.Text()}
	err := write(u)
	switch {
	case err == nil && u.id == nil:
		return u.put()
	case err == nil:
		err = u.complete()
	}
	if err != nil && u.id != nil {
		u.abort()
	}
	return err
}

// Some servers, such as Cloudflare's R2, take only parts of equal size, and an object may have only 10,000. So parts
// grow only where the object would otherwise soon be too large.
const (
	equalParts  = 8000
	doubleEvery = 200
)

// nextPartSize is the size of the part that follows so many.
func (b *bucket) nextPartSize(sent int) int {
	if sent < equalParts {
		return b.partSize
	}
	return b.partSize << min((sent-equalParts)/doubleEvery+1, 7)
}

// Write sends each part that is full.
func (u *upload) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		room := u.nextPartSize(len(u.parts)) - len(u.buffer)
		if room == 0 {
			if err := u.sendPart(); err != nil {
				return len(p) - len(rest), err
			}
		}
		n := min(room, len(rest))
		u.buffer = append(u.buffer, rest[:n]...)
		rest = rest[n:]
	}
	return len(p), nil
}

func (u *upload) put() error {
	if !u.unconditional.Load() {
		err := u.putIf(aws.String("*"))
		switch {
		case !errors.Is(err, errNotImplemented):
			return err
		case !u.lenient:
			return fmt.Errorf("%w: unlike a plain backup, an archive needs a server that honours If-None-Match", err)
		}
		u.unconditional.Store(true)
	}
	if err := u.settle(nil); err != nil {
		return err
	}
	return u.putIf(nil)
}

func (u *upload) putIf(noneMatch *string) error {
	sum := u.checksum()
	_, err := call(u.ctx, u.patience(), func(t *try) (*sdk.PutObjectOutput, error) {
		return u.client.PutObject(t.ctx, &sdk.PutObjectInput{
			Bucket: &u.name, Key: &u.key, IfNoneMatch: noneMatch, Metadata: map[string]string{tokenKey: u.token},
			Body: body{bytes.NewReader(u.buffer), t}, ContentMD5: sum,
		})
	})
	if errors.Is(err, fs.ErrExist) {
		return u.settle(err)
	}
	return err
}

func (u *upload) sendPart() error {
	if u.id == nil {
		out, err := call(u.ctx, firstPatience, func(t *try) (*sdk.CreateMultipartUploadOutput, error) {
			return u.client.CreateMultipartUpload(t.ctx, &sdk.CreateMultipartUploadInput{Bucket: &u.name, Key: &u.key, Metadata: map[string]string{tokenKey: u.token}})
		})
		if err != nil {
			return err
		}
		u.id = out.UploadId
	}
	number := aws.Int32(int32(len(u.parts) + 1))
	sum := u.checksum()
	out, err := call(u.ctx, u.patience(), func(t *try) (*sdk.UploadPartOutput, error) {
		return u.client.UploadPart(t.ctx, &sdk.UploadPartInput{
			Bucket: &u.name, Key: &u.key, UploadId: u.id, PartNumber: number, Body: body{bytes.NewReader(u.buffer), t}, ContentMD5: sum,
		})
	})
	if err != nil {
		return err
	}
	u.parts = append(u.parts, types.CompletedPart{PartNumber: number, ETag: out.ETag})
	u.buffer = make([]byte, 0, len(u.buffer)) // the transport may still read the old one for a try that was given up
	return nil
}

func (u *upload) complete() error {
	if err := u.sendPart(); err != nil {
		return err
	}
	// Some servers check If-None-Match only in a single request, and an archive tests only that.
	if err := u.settle(nil); err != nil {
		return err
	}
	err := errNotImplemented
	if !u.unconditional.Load() {
		err = u.completeIf(aws.String("*"))
	}
	if errors.Is(err, errNotImplemented) {
		err = u.completeIf(nil)
	}
	if err != nil { // after a lost reply the upload's id is gone too
		return u.settle(err)
	}
	return nil
}

func (u *upload) completeIf(noneMatch *string) error {
	_, err := call(u.ctx, maxPatience, func(t *try) (*sdk.CompleteMultipartUploadOutput, error) {
		return u.client.CompleteMultipartUpload(t.ctx, &sdk.CompleteMultipartUploadInput{
			Bucket: &u.name, Key: &u.key, UploadId: u.id, IfNoneMatch: noneMatch, MultipartUpload: &types.CompletedMultipartUpload{Parts: u.parts},
		})
	})
	return err
}

// settle looks at the object. It returns nil if that is this upload's, fs.ErrExist if it is another's, and
// otherwise if there is none.
func (u *upload) settle(otherwise error) error {
	out, err := call(u.ctx, firstPatience, func(t *try) (*sdk.HeadObjectOutput, error) {
		return u.client.HeadObject(t.ctx, &sdk.HeadObjectInput{Bucket: &u.name, Key: &u.key})
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return otherwise
	case err != nil:
		return err
	case out.Metadata[tokenKey] != u.token:
		return fs.ErrExist
	}
	return nil
}

// abort frees the parts. If that fails, they are left to the bucket's lifecycle rule.
func (u *upload) abort() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortTime)
	defer cancel()
	_, _ = call(ctx, firstPatience, func(t *try) (*sdk.AbortMultipartUploadOutput, error) {
		return u.client.AbortMultipartUpload(t.ctx, &sdk.AbortMultipartUploadInput{Bucket: &u.name, Key: &u.key, UploadId: u.id})
	})
}

// patience allows for what the sockets still hold when the last byte has been read.
func (u *upload) patience() time.Duration {
	return firstPatience + time.Duration(len(u.buffer)>>20)*time.Second
}

func (u *upload) checksum() *string {
	sum := md5.Sum(u.buffer)
	return aws.String(base64.StdEncoding.EncodeToString(sum[:]))
}

// body is a request's body whose reading counts as progress.
type body struct {
	io.ReadSeeker
	try *try
}

func (b body) Read(p []byte) (int, error) {
	b.try.progress()
	return b.ReadSeeker.Read(p)
}
