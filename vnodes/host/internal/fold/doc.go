// Package fold answers the coverage calls with which backups, exports and archives read a slot's raw records,
// whatever its service. service.FoldRecords and its siblings describe the questions.
//
// Most folds read a snapshot: the records as they were at one moment. Writers do not wait for it. Instead each append
// first saves the records that it replaces and that the fold has yet to reach (snapshot.go).
//
// A fold runs on its caller's goroutine, and changes no record.
package fold
