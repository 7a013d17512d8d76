package dataplane

import (
	"bytes"
	"errors"
	"slices"
)

// SetKeys has gossip encrypt with primary, and decrypt with it or with spare, which may be nil.
// One goroutine at a time may call it.
func (g *Gossip) SetKeys(primary, spare []byte) error {
	err := errors.Join(g.keys.AddKey(primary), g.keys.UseKey(primary))
	// RemoveKey shifts the slice that readers of the keyring hold, unless the key is its last.
	for _, key := range slices.Backward(g.keys.GetKeys()) {
		if !bytes.Equal(key, primary) && !bytes.Equal(key, spare) {
			err = errors.Join(err, g.keys.RemoveKey(key))
		}
	}
	if spare != nil {
		err = errors.Join(err, g.keys.AddKey(spare))
	}
	return err
}
