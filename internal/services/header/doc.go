// Package header reads and writes what precedes the method in the body of a call. It does no I/O.
//
// A body is any of these marks, in this order, and then the method's name and the arguments. A field without a type
// is bytes after their uvarint length.
//
//	Leader    "\x07\x00leader"                              ┐ at most one
//	EndUser   "\x09\x00end-user"      | name                ┘
//	TaskID    "\x08\x00task-id"       | id
//	Task      "\x0e\x00task-envelope" | u8 stop | name | head
//	Queue     "\x06\x00queue"         | name
//	Options   "\x08\x00options"       | options
//	Question  "\x02\x00q"             | u32 service | bucket | key | head
//	Once      "\x02\x00i"             | idempotency key
//	Paged     "\x02\x00w"             | from | u32 items    ┐
//	ByRange   "\x02\x00p"                                   │ at most one
//	ByRecord  "\x02\x00r"                                   ┘
//	JSON      "\x02\x00j"
//	          method's name | rest: arguments
//
// stop is 1 for a task that is cancelled, 2 for one that has expired, and otherwise 0.
//
// Each mark also reads as a method's name that begins with a zero byte, which no author can declare. So a release that
// does not know a mark answers not_supported, and runs nothing.
//
// The same rule keeps callers from forging a mark. Each reader tells [Parse] which marks it accepts, and any other is
// left as such a name. The host accepts Question only in a message, and Task, TaskID, Queue and Options only in a
// task. It accepts EndUser and Leader only as the first mark, where every entrance of a node looks for them.
package header
