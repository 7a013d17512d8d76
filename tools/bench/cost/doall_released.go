//go:build linux && released

package main

import "errors"

// printDoAll lets this program compile in the checkout of a release that lacks DoAll, where it only runs nodes.
func (*meter) printDoAll() (missed bool, _ error) {
	return false, errors.New("this release has no DoAll")
}
