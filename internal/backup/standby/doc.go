// Package standby is the work of "ringcore standby follow" and "ringcore standby promote".
//
// An [Importer] runs beside a cluster, and keeps it up to date with another cluster's archive. It also promotes it, because
// a promotion takes the archive over, and nodes never reach an archive. [Supersede] then stops the writes of the former
// primary. The nodes' part, with the demotion, is in internal/node/standby.
package standby
