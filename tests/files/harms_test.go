package files

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// harm is something that happens to a file or folder. other is the same one of another node.
type harm struct {
	name    string
	running bool // it happens under a running node
	folders bool // it can happen to a folder too
	do      func(r *rand.Rand, path string, other content) error
}

var harms = []harm{
	{"missing", false, true, remove},
	{"empty", false, true, empty},
	{"cut short", false, false, cutShort},
	{"flipped bit", false, false, flipBit},
	{"foreign", false, true, func(_ *rand.Rand, path string, other content) error { return other.put(path) }},
	{"deleted while running", true, true, remove},
}

func remove(_ *rand.Rand, path string, _ content) error { return os.RemoveAll(path) }

func empty(_ *rand.Rand, path string, _ content) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o700))
	}
	return os.Truncate(path, 0)
}

// someByte picks a byte that is not zero, since most of a preallocated file means nothing. ok is false if there is none.
func someByte(r *rand.Rand, b []byte) (at int, ok bool) {
	var used []int
	for i := range b {
		if b[i] != 0 {
			used = append(used, i)
		}
	}
	if len(used) == 0 {
		return 0, false
	}
	return used[r.IntN(len(used))], true
}

func cutShort(r *rand.Rand, path string, _ content) error {
	b, err := os.ReadFile(path)
	if at, ok := someByte(r, b); ok {
		return os.Truncate(path, int64(at))
	}
	return err
}

func flipBit(r *rand.Rand, path string, _ content) error {
	b, err := os.ReadFile(path)
	if at, ok := someByte(r, b); ok {
		b[at] ^= 1 << r.IntN(8)
		return os.WriteFile(path, b, 0o600)
	}
	return err
}

// content is a copy of a file or folder: the bytes of each file, by its path below that. A file alone has the path ".".
type content map[string][]byte

func contentOf(path string) (content, error) {
	c := make(content)
	return c, filepath.WalkDir(path, func(file string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		name, _ := filepath.Rel(path, file) // it lies below
		c[name], err = os.ReadFile(file)
		return err
	})
}

// put replaces what is at path by c.
func (c content) put(path string) error {
	err := os.RemoveAll(path)
	for name, b := range c {
		file := filepath.Join(path, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, b, 0o600))
	}
	return err
}
