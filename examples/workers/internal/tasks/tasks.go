// Package tasks has the declarations that the nodes and the workers share.
package tasks

import (
	"time"

	"github.com/ringcore/ringcore/typed"
)

// File is a file on the disk of one worker.
type File struct{ Host, Path string }

// ErrNoFile says that a worker no longer has a File.
var ErrNoFile = typed.NewError("no_file", 404)

// Render writes a text to a file, and Compress returns the compressed size of that file.
var (
	Render   = typed.Task[string, File]{Service: "reports", Name: "render", Timeout: time.Minute}
	Compress = typed.Task[File, int]{Service: "reports", Name: "compress", Timeout: time.Minute}
)
