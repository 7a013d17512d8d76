package engine

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/script"
)

// Flags describe a command.
type Flags uint16

// The flags.
const (
	Writes   Flags = 1 << iota
	Exact          // it needs an exact bucket, because a best effort would lose updates
	NoValue        // it needs only the type and expiry of a key
	PerKey         // it treats each of its keys separately: see Split
	Script         // it is EVAL or EVAL_RO
	Spans          // it may have keys in several partitions: see Span
	Recent         // it needs version 2 of codec.ProgramCapability
	internal       // only a coordinator sends it
	brief          // it writes, and replies with a number or a status
	creates        // it may create its keys
	strType        // its key must not hold a hash
	hashType       // its key must not hold a string
)

// Command describes a command, in the terms of Redis' COMMAND.
type Command struct {
	Name  string
	Arity int // number of arguments with the name; -n for at least n
	Flags Flags
	Every int // 0 if the first argument is the only key; n if every nth is one; or one of the following
	run   func(call) codec.Reply
}

const (
	noKeys = -1 - iota
	twoKeys
	keysAfterOne
)

var commands = map[string]*Command{}

func init() { // not an initializer, because EVAL refers to the table
	const stores, counts, edits = Writes | creates, Writes | creates | Exact | strType, Writes | creates | Exact | hashType
	const moves = Writes | creates | Exact | Spans | Recent
	for _, c := range []*Command{
		{"get", 2, strType, 0, call.getString},
		{"set", -3, stores, 0, call.set},
		{"setnx", 3, stores | brief, 0, call.setnx},
		{"setex", 4, stores, 0, call.set},
		{"psetex", 4, stores, 0, call.set},
		{"getset", 3, stores | strType, 0, call.getset},
		{"getdel", 2, Writes | strType, 0, call.getdel},
		{"getex", -2, Writes, 0, call.getex},
		{"mget", -2, PerKey, 1, call.mget},
		{"mset", -3, stores | PerKey, 2, call.mset},
		{"msetnx", -3, stores | Exact | Spans, 2, call.setnx},
		{"strlen", 2, strType, 0, call.strlen},
		{"getrange", 4, 0, 0, call.getrange},
		{"substr", 4, Recent, 0, call.getrange},
		{"setrange", 4, stores | Exact | Recent | brief, 0, call.setrange},
		{"lcs", -3, Exact | Spans | Recent, twoKeys, call.lcs},
		{"append", 3, counts, 0, call.append},
		{"incr", 2, stores | Exact | brief, 0, call.incr},
		{"decr", 2, stores | Exact | brief, 0, call.incr},
		{"incrby", 3, stores | Exact | brief, 0, call.incr},
		{"decrby", 3, stores | Exact | brief, 0, call.incr},
		{"incrbyfloat", 3, counts, 0, call.incrbyfloat},

		{"getbit", 3, Recent, 0, call.getbit},
		{"setbit", 4, stores | Exact | Recent | brief, 0, call.setbit},
		{"bitcount", -2, strType | Recent, 0, call.bitcount},
		{"bitpos", -3, Recent, 0, call.bitpos},
		{"bitop", -4, moves, keysAfterOne, call.bitop},
		{"bitfield", -2, stores | Exact | Recent, 0, call.bitfield},
		{"bitfield_ro", -2, Recent, 0, call.bitfield},

		{"del", -2, Writes | NoValue | PerKey | brief, 1, call.del},
		{"unlink", -2, Writes | NoValue | PerKey | brief, 1, call.del},
		{"exists", -2, NoValue | PerKey, 1, call.exists},
		{"touch", -2, NoValue | PerKey, 1, call.exists},
		{"type", 2, NoValue, 0, call.typeOf},
		{"ttl", 2, NoValue, 0, call.ttl},
		{"pttl", 2, NoValue, 0, call.ttl},
		{"expiretime", 2, NoValue, 0, call.ttl},
		{"pexpiretime", 2, NoValue, 0, call.ttl},
		{"expire", -3, Writes | brief, 0, call.expire},
		{"pexpire", -3, Writes | brief, 0, call.expire},
		{"expireat", -3, Writes | brief, 0, call.expire},
		{"pexpireat", -3, Writes | brief, 0, call.expire},
		{"persist", 2, Writes | brief, 0, call.persist},
		{"rename", 3, moves, twoKeys, call.rename},
		{"renamenx", 3, moves, twoKeys, call.rename},
		{"copy", -3, moves, twoKeys, call.copy},
		{"move", 3, moves, 0, call.copy},
		{"dump", 2, Recent, 0, call.dump},
		{"restore", -4, Writes | Exact | Recent | brief, 0, call.restore},

		{"hset", -4, stores | Exact | brief, 0, call.hset},
		{"hmset", -4, stores | Exact | brief, 0, call.hset},
		{"hsetnx", 4, edits | brief, 0, call.hsetnx},
		{"hdel", -3, Writes | Exact | hashType | brief, 0, call.hdel},
		{"hincrby", 4, stores | Exact | brief, 0, call.hincrby},
		{"hincrbyfloat", 4, stores | Exact, 0, call.hincrbyfloat},
		{"hget", 3, hashType, 0, call.hget},
		{"hmget", -3, hashType, 0, call.hmget},
		{"hexists", 3, hashType, 0, call.hexists},
		{"hstrlen", 3, hashType, 0, call.hstrlen},
		{"hlen", 2, hashType, 0, call.hlen},
		{"hgetall", 2, hashType, 0, call.hgetall},
		{"hkeys", 2, hashType, 0, call.hgetall},
		{"hvals", 2, hashType, 0, call.hgetall},
		{"hscan", -3, Recent, 0, call.hscan},
		{"hrandfield", -2, Recent, 0, call.hrandfield},

		{lockKey, 2, internal, 0, call.lockKey},
		{readType, 2, internal, 0, call.readKey},
		{readValue, 2, internal, 0, call.readKey},
		{writeKey, 3, internal | Writes, 0, call.writeKey},

		{"eval", -3, Writes | Exact | Script, noKeys, call.eval},
		{"eval_ro", -3, Exact | Script | Recent, noKeys, call.eval},
		{"time", 1, 0, noKeys, call.time},
		{"ping", -1, 0, noKeys, call.ping},
		{"echo", 2, 0, noKeys, call.ping},
	} {
		commands[c.Name] = c
	}
}

// Commands returns all commands that a client may send.
func Commands() []*Command {
	return slices.DeleteFunc(slices.Collect(maps.Values(commands)), func(c *Command) bool { return c.Is(internal) })
}

// Lookup finds a command by its name in any case; nil if there is none.
func Lookup(name []byte) *Command {
	if c := commands[string(name)]; c != nil {
		return c
	}
	return commands[lower(name)]
}

// Is reports whether c has any of the flags. A nil Command has none.
func (c *Command) Is(f Flags) bool { return c != nil && c.Flags&f != 0 }

func (c *Command) takes(args int) bool { return args == c.Arity || c.Arity < 0 && args >= -c.Arity }

// RepliesBriefly reports whether step writes one key and replies with a few bytes.
func (c *Command) RepliesBriefly(step codec.Step) bool {
	if c.Name == "set" && c.takes(len(step)) {
		a, problem := parseSet(c.Name, step, func() int64 { return 0 })
		return problem == "" && !a.get
	}
	return c.Is(brief) && len(c.Keys(step)) == 1
}

// Keys returns the keys that step names; none if its arguments are malformed.
func (c *Command) Keys(step codec.Step) (keys [][]byte) {
	switch {
	case !c.takes(len(step)):
	case c.Is(Script):
		keys, _ = scriptKeys(step)
	case c.Every == 0:
		keys = step[1:2]
	case c.Every == twoKeys:
		keys = step[1:3]
	case c.Every == keysAfterOne:
		keys = step[2:]
	case c.Every > 0 && (len(step)-1)%c.Every == 0:
		for i := 1; i < len(step); i += c.Every {
			keys = append(keys, step[i])
		}
	}
	return keys
}

// KeyRange returns the positions of the first and last key, and the step between keys.
func (c *Command) KeyRange() (first, last, step int) {
	switch c.Every {
	case noKeys:
		return 0, 0, 0
	case 0:
		return 1, 1, 1
	case twoKeys:
		return 1, 2, 1
	case keysAfterOne:
		return 2, -1, 1
	}
	return 1, -1, c.Every
}

// Split returns one step for each key of a PerKey command, and any other step as it is.
func (c *Command) Split(step codec.Step) (steps []codec.Step) {
	if !c.Is(PerKey) || len(c.Keys(step)) < 2 {
		return []codec.Step{step}
	}
	for args := range slices.Chunk(step[1:], c.Every) {
		steps = append(steps, append(step[:1:1], args...))
	}
	return steps
}

// Distinct keeps only the last write of each key in the result of Split, so that the steps may run in
// any order.
func (c *Command) Distinct(steps []codec.Step) (distinct []codec.Step) {
	if !c.Is(Writes) || len(steps) == 1 {
		return steps
	}
	written := map[string]int{}
	for _, step := range steps {
		if i, again := written[string(step[1])]; again {
			distinct[i] = step
			continue
		}
		written[string(step[1])] = len(distinct)
		distinct = append(distinct, step)
	}
	return distinct
}

// Join combines the replies to the steps of a Split.
func Join(replies []codec.Reply) (all codec.Reply) {
	for _, r := range replies {
		if r.Kind == codec.ReplyError || len(replies) == 1 {
			return r
		}
		all = codec.Reply{Kind: r.Kind, Bytes: r.Bytes, Int: all.Int + r.Int, Items: append(all.Items, r.Items...)}
	}
	return all
}

// call is a running command.
type call struct {
	*state
	name string // in lower case
	args codec.Step
}

// run checks what the command's flags ask for, then runs it. Commands that parse their arguments
// before they look at the key, as Redis does, check its type themselves.
func (s *state) run(step codec.Step) codec.Reply {
	cmd := Lookup(step[0])
	if cmd == nil {
		return failure("ERR unknown command '" + lower(step[0]) + "'")
	}
	c := call{s, cmd.Name, step}
	if !cmd.takes(len(step)) || cmd.Every > 1 && (len(step)-1)%cmd.Every != 0 {
		return c.wrongArgs()
	}
	for _, key := range cmd.Keys(step) {
		if err := codec.CheckKey(codec.DefaultBucket, key); err != nil && (len(key) > 0 || cmd.Is(creates)) {
			return refusal(err)
		}
	}
	for i := 2; i < len(step) && cmd.Is(creates); i++ {
		if err := codec.CheckValue(step[i]); err != nil {
			return refusal(err)
		}
	}
	if cmd.Is(strType) && c.key().hash != nil || cmd.Is(hashType) && c.key().isString() {
		return failure(WrongType)
	}
	return cmd.run(c)
}

// key returns the entry of the first argument.
func (c call) key() *entry { return c.get(c.args[1]) }

func (e *entry) isString() bool { return e.exists && e.hash == nil }

func (c call) wrongArgs() codec.Reply { return failure(WrongArgs(c.name)) }

// Shown is how many bytes of an argument an error repeats.
const Shown = 128

// Clip shortens an argument for an error.
func Clip(b []byte) []byte { return b[:min(len(b), Shown)] }

func lower(b []byte) string { return strings.ToLower(string(Clip(b))) }

func (c call) ping() codec.Reply {
	switch len(c.args) {
	case 1:
		return status("PONG")
	case 2:
		return bulk(c.args[1])
	}
	return c.wrongArgs()
}

func (c call) time() codec.Reply {
	micros := c.src.Now().UnixMicro()
	return array([]codec.Reply{bulk(strconv.AppendInt(nil, micros/1e6, 10)), bulk(strconv.AppendInt(nil, micros%1e6, 10))})
}

// scriptKeys returns the keys of EVAL script numkeys key … arg ….
func scriptKeys(step codec.Step) (keys [][]byte, problem string) {
	n, ok := Integer(step[2])
	switch {
	case !ok:
		return nil, NotInteger
	case n < 0:
		return nil, "ERR Number of keys can't be negative"
	case n > int64(len(step)-3):
		return nil, "ERR Number of keys can't be greater than number of args"
	}
	return step[3 : 3+n], ""
}

func (c call) eval() codec.Reply {
	keys, problem := scriptKeys(c.args)
	if problem != "" {
		return failure(problem)
	}
	s, err := script.Compile(&c.scripts, c.args[1])
	if err != nil {
		c.abort(c.scripts.Err())
		return refusal(err)
	}
	readOnly := c.name == "eval_ro"
	if readOnly && s.Declared && !s.NoWrites {
		return failure("ERR Can not execute a script with write flag using *_ro command.")
	}
	reply, err := s.Run(&c.scripts, keys, c.args[3+len(keys):], func(step codec.Step) (codec.Reply, error) {
		return c.fromScript(step, readOnly || s.NoWrites)
	})
	c.abort(err)
	return reply
}

// fromScript is redis.call.
func (s *state) fromScript(step codec.Step, readOnly bool) (codec.Reply, error) {
	switch cmd := Lookup(step[0]); {
	case cmd == nil || cmd.Is(internal):
		return failure("ERR Unknown Redis command called from script"), nil
	case !cmd.takes(len(step)):
		return failure("ERR Wrong number of args calling Redis command from script"), nil
	case cmd.Is(Script):
		return failure("ERR This Redis command is not allowed from script"), nil
	case cmd.Is(Writes) && readOnly:
		return failure("ERR Write commands are not allowed from read-only scripts."), nil
	}
	reply := s.run(step)
	return reply, s.err
}
