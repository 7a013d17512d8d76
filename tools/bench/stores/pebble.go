package main

import (
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
)

// openPebble gives Pebble two memtables, which together are as large as Ringcore's.
func openPebble() (Store, error) {
	db, err := pebble.Open(filepath.Join(*dir, "data"), &pebble.Options{MemTableSize: uint64(scaledMiB(96)), CacheSize: int64(scaledMiB(384))})
	if err != nil {
		return nil, err
	}
	return func(values map[string][]byte) error {
		batch := db.NewBatch()
		defer func() { _ = batch.Close() }()
		for key, value := range values {
			if err := batch.Set([]byte(key), value, nil); err != nil {
				return err
			}
		}
		return batch.Commit(pebble.Sync)
	}, nil
}
