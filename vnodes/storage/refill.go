package storage

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
)

// Refill opens a store that Fill has made and that was not whole when the process ended,
// with what is durable of it, and tells its last key. The error wraps fs.ErrNotExist if
// there is none.
func (d *Disk) Refill(id Identity, name string) (st Store, last []byte, err error) {
	out, err := d.fsys.Open(d.path(name) + tempSuffix)
	if err != nil {
		return nil, nil, fmt.Errorf("open %s: %w", name, err)
	}
	f := fillerOf(d, id, name, out)
	size, err := out.Size()
	if err != nil {
		return nil, nil, fmt.Errorf("open %s: %w", name, errors.Join(err, out.Close()))
	}
	for f.takePage(size) {
	}
	return f, bytes.Clone(f.last), nil
}

// Unfinished are the names of the stores that were being filled when the process ended.
func (d *Disk) Unfinished() ([]string, error) {
	return d.files(func(name string) (string, bool) {
		name, ok := strings.CutSuffix(name, StagingSuffix+tempSuffix)
		return name + StagingSuffix, ok
	})
}

// takePage counts the next page of the file as written; false if it is no whole leaf of
// records, and is written anew.
func (f *filler) takePage(size int64) bool {
	p := &boltPages{file: f.out, pageSize: defaultPageSize(), count: uint64(size / defaultPageSize())}
	id := uint64(f.w.at / p.pageSize)
	node, err := p.node(id)
	if err != nil || !node.leaf || node.n == 0 || string(node.key(0)) == identityKey { // what the file says of itself is sealed as records are
		return false
	}
	writes := make([]Write, node.n)
	last := f.last
	for i := range writes {
		key := node.key(i)
		value, nested := node.value(i)
		r, err := parseRecord(key, value)
		if nested || err != nil || len(key) == 0 || bytes.Compare(key, last) <= 0 {
			return false
		}
		writes[i], last = Write{key, r}, key
	}
	for i := range writes {
		f.count(&writes[i])
	}
	f.w.trees[0].child(0, writes[0].Key, id)
	f.w.at += p.length(&node)
	return true
}
