// Package cuts holds stories about drains, whole backups and the rounds of an archive, and about messages that wait.
package cuts
