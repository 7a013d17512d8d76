package store

import (
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// maxWindow is how many bytes a compressed file may ask its reader to keep.
const maxWindow = 64 << 20

// encoders holds *zstd.Encoder, each of which has megabytes of tables and no goroutine.
var encoders sync.Pool

// Compressed returns write with its output compressed.
func Compressed(write func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) (err error) {
		z, ok := encoders.Get().(*zstd.Encoder)
		if !ok {
			if z, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest)); err != nil {
				return err
			}
		}
		z.Reset(w)
		err = write(z)
		if err == nil {
			err = z.Close()
		}
		z.Reset(nil)
		encoders.Put(z)
		return err
	}
}

// Decompressor reuses decoders, whose windows take megabytes. Any goroutine may use it. There is no global one, since a
// decoder has a channel, which must not leave its simulation.
type Decompressor struct{ idle sync.Pool }

// Read passes to read what r holds compressed.
func (d *Decompressor) Read(r io.Reader, read func(io.Reader) error) (err error) {
	z, ok := d.idle.Get().(*zstd.Decoder)
	if !ok {
		if z, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow)); err != nil {
			return err
		}
	}
	err = z.Reset(r)
	if err == nil {
		err = read(z)
	}
	_ = z.Reset(nil) // lets go of r
	d.idle.Put(z)
	return err
}
