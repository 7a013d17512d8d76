// Package cuts holds stories about drains, whole backups and the rounds of an archive.
package cuts
