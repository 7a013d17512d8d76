//go:build !unix

package contain

import "os"

// mapFile returns memory that never reaches f. Such systems are for developing services, and a node there does not
// learn which calls have ended it.
func mapFile(_ *os.File, size int) ([]byte, error) { return make([]byte, size), nil }

func unmapFile([]byte) error { return nil }
