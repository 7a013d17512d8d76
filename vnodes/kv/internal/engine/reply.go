package engine

import "github.com/ringcore/ringcore/vnodes/kv/codec"

// Errors in Redis' words, which clients compare.
const (
	Syntax     = "ERR syntax error"
	NotInteger = "ERR value is not an integer or out of range"
	WrongType  = "WRONGTYPE Operation against a key holding the wrong kind of value"
	notFloat   = "ERR value is not a valid float"
)

// WrongArgs is the error for a wrong number of arguments.
func WrongArgs(command string) string {
	return "ERR wrong number of arguments for '" + command + "' command"
}

// OK is the reply of a command that has nothing to tell.
var OK = status("OK")

var null codec.Reply

func integer[T int | int64](n T) codec.Reply { return codec.Reply{Kind: codec.ReplyInt, Int: int64(n)} }

func bulk(b []byte) codec.Reply { return codec.Reply{Kind: codec.ReplyBulk, Bytes: b} }

func status(s string) codec.Reply { return codec.Reply{Kind: codec.ReplyStatus, Bytes: []byte(s)} }

func failure(s string) codec.Reply { return codec.Reply{Kind: codec.ReplyError, Bytes: []byte(s)} }

func refusal(err error) codec.Reply { return failure("ERR " + err.Error()) }

func array(items []codec.Reply) codec.Reply { return codec.Reply{Kind: codec.ReplyArray, Items: items} }

func flag(set bool) codec.Reply {
	if set {
		return integer(1)
	}
	return integer(0)
}

func optional(b []byte, exists bool) codec.Reply {
	if exists {
		return bulk(b)
	}
	return null
}

// Size is at least the length of r's encoding.
func Size(r *codec.Reply) int {
	const head, number = 5, 11
	if r.Kind == codec.ReplyInt {
		return number
	}
	n := head + len(r.Bytes)
	for i := range r.Items {
		n += Size(&r.Items[i])
	}
	return n
}
