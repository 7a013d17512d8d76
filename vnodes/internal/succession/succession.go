// Package succession gives the host a method of consensus.Replica that is no part of that type's released API.
package succession

import "time"

// InOrder is Successor of a *consensus.Replica for another order than that of its members: place says how many members
// are preferred to one. Package consensus sets it.
var InOrder func(replica any, since time.Duration, place func(member int) int) int
