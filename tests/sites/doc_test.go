// Package sites holds stories about two clusters that share only an archive: restores, standbys, promotions and the
// way back.
package sites
