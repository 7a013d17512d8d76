// Package restore is the work of "ringcore restore": it sends a backup or an archive to a cluster. The nodes' part is in
// internal/node/restore.
//
// A [Restorer] has two ways to do so:
//
//   - [Restorer.Partitions] stores a backup's records with new stamps, so they replace what the cluster has.
//     [Restorer.Flatten] turns a moment of an archive into such a backup.
//   - [Restorer.Archive] imports an archive's records with their own stamps, which needs a new cluster. A standby gets its
//     records in the same way.
//
// A [Merge] is the first way into a cluster that holds records.
//
// A [Forecast] says beforehand which timers, messages and tasks a restore brings back.
package restore
