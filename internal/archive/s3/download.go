package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
)

// download reads an object, through as many requests as it takes.
type download struct {
	ctx     context.Context
	bucket  *bucket
	request sdk.GetObjectInput
	retrier retrier

	try          *try
	body         io.ReadCloser // nil between two requests
	offset, size int64         // size is negative if the server does not tell it
	err          error         // final
}

func (b *bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, bucket: b, request: sdk.GetObjectInput{Bucket: &b.name, Key: &name}, retrier: retrier{patience: firstPatience}}
	for {
		err := d.connect()
		if err == nil {
			return d, nil
		}
		if err = d.retrier.pause(ctx, err); err != nil {
			return nil, err
		}
	}
}

// connect asks for the object from d.offset on.
func (d *download) connect() error {
	if d.offset > 0 {
		d.request.Range = aws.String(fmt.Sprintf("bytes=%d-", d.offset))
	}
	d.try = d.retrier.begin(d.ctx)
	out, err := d.bucket.client.GetObject(d.try.ctx, &d.request)
	if err != nil {
		err = d.try.end(err)
		if errors.Is(err, fs.ErrExist) {
			return &refusal{text: "the object was replaced while it was read"}
		}
		return err
	}
	d.try.timer.Stop()
	d.body = out.Body
	switch {
	case d.offset == 0:
		d.request.IfMatch = out.ETag
		d.size = -1
		if out.ContentLength != nil {
			d.size = *out.ContentLength
		}
	case out.ContentRange == nil:
		return d.disconnect(&refusal{text: "the download broke off, and the server ignores Range"})
	}
	return nil
}

func (d *download) disconnect(err error) error {
	_ = d.body.Close() // only read
	d.body = nil
	return d.try.end(err)
}

func (d *download) Read(p []byte) (n int, _ error) {
	for n == 0 && d.err == nil && len(p) > 0 {
		var err error
		if d.body == nil {
			err = d.connect()
		}
		if err == nil {
			n, err = d.read(p)
		}
		d.err = err
		if err != nil && err != io.EOF {
			d.err = d.retrier.pause(d.ctx, err)
		}
	}
	return n, d.err
}

// read reads from the open body. The server's patience runs only meanwhile: the caller may take its time.
func (d *download) read(p []byte) (int, error) {
	d.try.progress()
	n, err := d.body.Read(p)
	d.try.timer.Stop()
	d.offset += int64(n)
	if n > 0 {
		d.retrier.failures = 0
	}
	switch {
	case err == nil:
		return n, nil
	case d.offset == d.size, err == io.EOF && d.size < 0:
		_ = d.disconnect(nil)
		return n, io.EOF
	case err == io.EOF:
		err = io.ErrUnexpectedEOF
	}
	return n, d.disconnect(err)
}

func (d *download) Close() error {
	d.err = fs.ErrClosed
	if d.body != nil {
		return d.disconnect(nil)
	}
	return nil
}
