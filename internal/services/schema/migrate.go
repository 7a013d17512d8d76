package schema

import "github.com/ringcore/ringcore/dataplane/wire"

// MigrateMethod is the name of two methods of every typed service: the coverage query that lists the values of another
// version, and the command that rewrites one.
const MigrateMethod = "\x00migrate"

// Migrates reports whether cmd is a call of that command.
func Migrates(cmd []byte) bool {
	name, _, _ := wire.CutBytes(cmd)
	return string(name) == MigrateMethod
}
