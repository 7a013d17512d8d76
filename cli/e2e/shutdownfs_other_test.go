//go:build !linux

package e2e

import "errors"

func shutdownFileSystem(string) error { return errors.ErrUnsupported }
