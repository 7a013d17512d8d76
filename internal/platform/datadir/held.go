package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ErrSwapped reports that a file or folder was deleted or replaced while the node used it.
var ErrSwapped = errors.New("was deleted, replaced or truncated while the node was using it")

// Held identifies a file or folder that the node is using. An open file goes on taking writes and syncs after its name
// has been deleted or given to another, so only a comparison with that name shows that nobody will read them again.
type Held struct {
	path string
	info fs.FileInfo // nil if it could not be identified
}

// Hold identifies what is at path now. It is for folders, and for files that never shrink.
func Hold(path string) Held {
	info, err := os.Stat(path)
	if err != nil {
		return Held{path: path}
	}
	os.SameFile(info, info) // Windows reads a file's identity only when it is first compared
	return Held{path, info}
}

// Check returns ErrSwapped if the path no longer leads to what was held. An error that proves nothing, such as a lack of
// memory, counts as no change.
func (h Held) Check() error {
	if h.info == nil {
		return nil
	}
	now, err := os.Stat(h.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || !os.SameFile(h.info, now) || !now.IsDir() && now.Size() < h.info.Size() {
		return fmt.Errorf("%s %w", h.path, ErrSwapped)
	}
	return nil
}

// Touched reports whether a file was swapped or written to since Hold, or could not be identified then.
func (h Held) Touched() bool {
	if h.info == nil || h.Check() != nil {
		return true
	}
	now, err := os.Stat(h.path)
	return err == nil && (now.Size() != h.info.Size() || !now.ModTime().Equal(h.info.ModTime()))
}
