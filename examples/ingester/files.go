package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// blockFiles has the blocks of each series in a file. It stands for any store of your own, such as a search index. Ringcore
// neither replicates nor moves the files, so each vnode that leads begins with an empty folder.
type blockFiles struct{ dir string }

func newBlockFiles() (*blockFiles, error) {
	dir, err := os.MkdirTemp("", "ingester-")
	if err != nil {
		return nil, err
	}
	return &blockFiles{dir}, nil
}

func (b *blockFiles) path(series string) string {
	return filepath.Join(b.dir, fmt.Sprintf("%x", sha256.Sum256([]byte(series))))
}

func (b *blockFiles) append(series string, block []sample) error {
	f, err := os.OpenFile(b.path(series), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(block), f.Close())
}

func (b *blockFiles) read(series string) (all []sample, _ error) {
	f, err := os.Open(b.path(series))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for lines := json.NewDecoder(f); lines.More() && err == nil; {
		var block []sample
		err = lines.Decode(&block)
		all = append(all, block...)
	}
	return all, errors.Join(err, f.Close())
}

// remove deletes the files. b is nil in a vnode that has never led.
func (b *blockFiles) remove() error {
	if b == nil {
		return nil
	}
	return os.RemoveAll(b.dir)
}
