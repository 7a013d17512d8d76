// Package standby is a node's part of a standby: a [Site] demotes and promotes its cluster, and commits the begin and the
// end of each import. These are the usual changes of role:
//
//	new primary ─BeginImport→ restoring ─EndImport→ standby ─Promote→ primary
//	primary ─Demote→ demoting ─the archive has its last write→ standby
//	primary ─Supersede→ superseded
//
// Nodes never reach the archive. The importer does, in internal/backup/standby, and package restore stores the records
// that it sends.
package standby
