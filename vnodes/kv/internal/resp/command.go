package resp

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// access says what a command does to keys, and what it may run beside.
type access uint8

const (
	accessRead  access = 0
	accessWrite access = 1 << 0
	accessAlone access = 1 << 1 // changes the connection, or concerns all keys
	accessNow   access = 1 << 2 // runs also between MULTI and EXEC
	accessWhole access = 1 << 3 // concerns all keys
)

// command is what there is to know of a command, in the terms of Redis'
// COMMAND.
type command struct {
	name   string
	arity  int // number of arguments with the name; -n for at least n
	access access
	run    func(*request)
	data   *engine.Command // what it does to keys; nil for a command of the connection or server
}

// dataCommand serves a command of the engine.
func dataCommand(name string, cmd *engine.Command) *command {
	c := &command{name, cmd.Arity, accessRead, (*request).data, cmd}
	if cmd.Is(engine.Writes) {
		c.access = accessWrite
	}
	return c
}

// keyRange returns the positions of the first and last key, and the step between keys.
func (c *command) keyRange() (first, last, step int) {
	switch {
	case c.name == "watch":
		return 1, -1, 1
	case c.data == nil:
		return 0, 0, 0
	}
	return c.data.KeyRange()
}

// usesKeys reports whether the command reads or writes single keys.
func (c *command) usesKeys() bool {
	first, _, _ := c.keyRange()
	return first != 0 || c.data.Is(engine.Script)
}

// commandTable is every command that is served.
func commandTable() map[string]*command {
	list := []*command{
		{"hello", -1, accessAlone, (*request).hello, nil},
		{"auth", -2, accessAlone, (*request).auth, nil},
		{"acl", -2, accessAlone, (*request).acl, nil},
		{"select", 2, accessAlone, (*request).selectDB, nil},
		{"client", -2, accessAlone, (*request).client, nil},
		{"command", -1, accessAlone, (*request).command, nil},
		{"config", -2, accessAlone, (*request).config, nil},
		{"cluster", -2, accessAlone, (*request).cluster, nil},
		{"info", -1, accessAlone, (*request).info, nil},
		{"reset", 1, accessAlone | accessNow, (*request).reset, nil},
		{"quit", -1, accessAlone | accessNow, (*request).bye, nil},

		{"multi", 1, accessAlone | accessNow, (*request).multi, nil},
		{"exec", 1, accessAlone | accessNow | accessWrite, (*request).exec, nil},
		{"discard", 1, accessAlone | accessNow, (*request).discard, nil},
		{"watch", -2, accessAlone | accessNow, (*request).watch, nil},
		{"unwatch", 1, accessAlone, (*request).unwatch, nil},

		{"script", -2, accessAlone, (*request).script, nil},

		{"subscribe", -2, accessAlone | accessNow, (*request).subscriptions, nil},
		{"psubscribe", -2, accessAlone | accessNow, (*request).subscriptions, nil},
		{"unsubscribe", -1, accessAlone | accessNow, (*request).subscriptions, nil},
		{"punsubscribe", -1, accessAlone | accessNow, (*request).subscriptions, nil},

		{"dbsize", 1, accessAlone | accessWhole, (*request).dbsize, nil},
		{"keys", 2, accessAlone | accessWhole, (*request).listKeys, nil},
		{"scan", -2, accessAlone | accessWhole, (*request).scan, nil},
		{"randomkey", 1, accessAlone | accessWhole, (*request).randomKey, nil},
		{"flushdb", -1, accessAlone | accessWhole | accessWrite, (*request).flush, nil},
		{"flushall", -1, accessAlone | accessWhole | accessWrite, (*request).flush, nil},

		dataCommand("evalsha", engine.Lookup([]byte("eval"))),
		dataCommand("evalsha_ro", engine.Lookup([]byte("eval_ro"))),
	}
	for _, cmd := range engine.Commands() {
		list = append(list, dataCommand(cmd.Name, cmd))
	}
	m := make(map[string]*command, len(list))
	for _, c := range list {
		m[c.name] = c
	}
	return m
}

// command finds a command by its name in any case; nil if there is none.
func (s *server) command(name []byte) *command {
	var lower [16]byte // longer than any command name
	if len(name) > len(lower) {
		return nil
	}
	for i, b := range name {
		if 'A' <= b && b <= 'Z' {
			b += 'a' - 'A'
		}
		lower[i] = b
	}
	return s.commands[string(lower[:len(name)])]
}

func (c *command) takes(args int) bool {
	return args == c.arity || c.arity < 0 && args >= -c.arity
}

// access of an unknown or malformed command is a read of nothing: it does nothing.
func (c *request) access() access {
	if c.cmd == nil {
		return accessRead
	}
	if c.cmd.data.Is(engine.Script) && !c.confined() {
		return c.cmd.access | accessAlone
	}
	return c.cmd.access
}

// keys is the keys that the call names.
func (c *request) keys() [][]byte {
	if c.block != nil {
		return c.args
	}
	if c.cmd == nil || c.cmd.data == nil {
		return nil
	}
	return c.cmd.data.Keys(c.args)
}

// problem returns the error reply for a call that is invalid or refused, or "".
func (c *request) problem() string {
	switch {
	case c.denied != nil:
		return denial(c.denied)
	case c.refused != nil:
		return "OOM " + c.refused.Error() // Redis' word for a command that is refused for lack of memory
	case c.cmd == nil:
		return unknownCommand(c.args)
	case !c.cmd.takes(len(c.args)):
		return engine.WrongArgs(c.cmd.name)
	case c.cmd.data.Is(engine.Recent) && c.kv().CheckRecent() != nil:
		return c.failure(caller.ErrNotRecent)
	}
	return ""
}

// do runs the call and leaves its answer in c.b. One that names keys runs when the server has room for it: a
// flood of pipelines waits here, in its clients, instead of in the vnodes' queues.
func (c *request) do() {
	if c.block != nil {
		c.runBlock()
		return
	}
	switch problem := c.problem(); {
	case problem != "":
		c.refuse(problem)
	case !c.cmd.usesKeys():
		c.cmd.run(c)
	case c.conn.srv.enter(1) == 0:
		c.fail(errRESPStops)
	default:
		defer c.conn.srv.leave(1)
		c.cmd.run(c)
	}
}

var errRESPStops = wire.Errorf(wire.ShuttingDown, "the node stops: ask another")

// unknownCommand is Redis' words for a command that is not there.
func unknownCommand(args [][]byte) string {
	var with []byte
	for _, a := range args[1:] {
		if len(with) >= engine.Shown {
			break
		}
		with = fmt.Appendf(with, "'%s' ", a[:min(len(a), engine.Shown-len(with))])
	}
	return fmt.Sprintf("ERR unknown command '%s', with args beginning with: %s", engine.Clip(args[0]), with)
}

// option is argument i in lower case, "" if there is none.
func (c *request) option(i int) string {
	if i >= len(c.args) {
		return ""
	}
	return strings.ToLower(string(engine.Clip(c.args[i])))
}

// command is COMMAND [COUNT | LIST | INFO [name …] | DOCS …].
func (c *request) command() {
	table := c.conn.srv.commands
	switch c.option(1) {
	case "":
		c.array(len(table))
		for _, name := range slices.Sorted(maps.Keys(table)) {
			c.describe(table[name])
		}
	case "count":
		c.int(int64(len(table)))
	case "list":
		if len(c.args) > 2 {
			c.error("ERR COMMAND LIST takes no FILTERBY here")
			return
		}
		c.array(len(table))
		c.word(slices.Sorted(maps.Keys(table))...)
	case "info":
		c.array(len(c.args) - 2)
		for i := 2; i < len(c.args); i++ {
			c.describe(table[c.option(i)])
		}
	case "docs":
		c.pairs(0)
	default:
		c.unknownSub()
	}
}

func (c *request) describe(d *command) {
	if d == nil {
		c.null()
		return
	}
	c.array(6)
	c.word(d.name)
	c.int(int64(d.arity))
	c.array(1)
	if d.access&accessWrite != 0 {
		c.text("write")
	} else {
		c.text("readonly")
	}
	first, last, step := d.keyRange()
	c.int(int64(first))
	c.int(int64(last))
	c.int(int64(step))
}

func (c *request) unknownSub() {
	c.error(fmt.Sprintf("ERR unknown subcommand '%s'. Try another of %s.", engine.Clip(c.args[1]), strings.ToUpper(c.cmd.name)))
}
