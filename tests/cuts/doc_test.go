// Package cuts holds stories about quiescing, whole backups and the rounds of an archive, and about messages that wait.
package cuts
