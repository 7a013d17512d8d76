package backup

import (
	"io/fs"
	"maps"
	"slices"
)

// CheckPresent fails if a file of the chain is missing or empty. Unlike Verify it reads none.
func (c Chain) CheckPresent() error {
	for _, s := range c {
		missing := maps.Clone(s.sums)
		for file, err := range s.folder.List(s.ctx, "") {
			if err != nil {
				return err
			}
			if file.Size > 0 {
				delete(missing, file.Name)
			}
		}
		if len(missing) > 0 {
			return damaged("%s: %w", s.folder.At(slices.Min(slices.Collect(maps.Keys(missing)))), fs.ErrNotExist)
		}
	}
	return nil
}
