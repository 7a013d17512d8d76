// Package leading has the stories of work that a partition owns: Lead, WhileLeading, nodes without disks, and DoAll.
package leading
