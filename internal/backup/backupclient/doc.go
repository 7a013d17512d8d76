// Package backupclient is the client of the HTTP routes for backups, archives and standbys.
//
// A [Client] takes a backup (backup.go, and whole.go for one that is a cut), and is the source of an archive (rounds.go).
// Packages restore and standby use its other calls, so that only this package knows the routes. The caller decides what to
// copy, and brings the transport and the retries.
package backupclient
