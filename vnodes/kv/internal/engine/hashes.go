package engine

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// hash is the fields of a key. A nil *hash reads as an empty one. Decoding costs far more than a search, so a few
// reads do without.
type hash struct {
	encoded  []byte     // nil once it is decoded into fields
	fields   codec.Hash // a deleted field has a nil Value
	count    int        // the number of fields that are not deleted
	size     int        // the size of the fields that are not deleted
	searches int
	index    map[string]int // into fields; nil at first
}

// linearSearches cost about as much as building an index.
const linearSearches = 8

func parseHash(b []byte) (*hash, error) {
	h := &hash{encoded: b}
	return h, codec.ScanHash(b, func(name, value []byte) bool {
		h.account(codec.Field{Name: name, Value: value}, +1)
		return true
	})
}

// decode is codec.ParseHash without its pass to count the fields.
func (h *hash) decode() {
	if h.encoded != nil {
		h.fields = make(codec.Hash, 0, h.count+1)
		_ = codec.ScanHash(h.encoded, func(name, value []byte) bool { // parseHash has reported an error
			h.fields = append(h.fields, codec.Field{Name: name, Value: value})
			return true
		})
		h.encoded = nil
	}
}

func (h *hash) account(f codec.Field, sign int) {
	if f.Value != nil {
		h.count += sign
		h.size += sign * f.Size()
	}
}

// find returns the position of a field, or -1.
func (h *hash) find(name []byte) int {
	h.decode()
	h.searches++
	if h.searches <= linearSearches {
		return slices.IndexFunc(h.fields, func(f codec.Field) bool { return f.Value != nil && bytes.Equal(f.Name, name) })
	}
	if h.index == nil {
		h.index = make(map[string]int, len(h.fields))
		for i, f := range h.fields {
			h.index[string(f.Name)] = i
		}
	}
	if i, ok := h.index[string(name)]; ok && h.fields[i].Value != nil {
		return i
	}
	return -1
}

func (h *hash) has(name []byte) bool {
	_, ok := h.get(name)
	return ok
}

func (h *hash) get(name []byte) (value []byte, ok bool) {
	if h == nil {
		return nil, false
	}
	if h.encoded != nil && h.searches < linearSearches {
		h.searches++
		_ = codec.ScanHash(h.encoded, func(n, v []byte) bool { // parseHash has reported an error
			if ok = bytes.Equal(n, name); ok {
				value = v
			}
			return !ok
		})
		return value, ok
	}
	if i := h.find(name); i >= 0 {
		return h.fields[i].Value, true
	}
	return nil, false
}

// set replaces or adds a field. A nil value deletes it.
func (h *hash) set(name, value []byte) {
	i := h.find(name)
	if i < 0 {
		i = len(h.fields)
		h.fields = append(h.fields, codec.Field{Name: name})
		if h.index != nil {
			h.index[string(name)] = i
		}
	}
	h.account(h.fields[i], -1)
	h.fields[i].Value = value
	h.account(h.fields[i], +1)
}

func (h *hash) len() int {
	if h == nil {
		return 0
	}
	return h.count
}

func (h *hash) all() codec.Hash {
	if h == nil {
		return nil
	}
	h.decode()
	if h.count < len(h.fields) {
		h.fields = slices.DeleteFunc(h.fields, func(f codec.Field) bool { return f.Value == nil })
		h.index = nil
	}
	return h.fields
}

func (h *hash) encode() []byte {
	if h.encoded != nil {
		return h.encoded
	}
	return codec.AppendHash(make([]byte, 0, h.size), h.all())
}

// setField writes a field of e, which is not a string. A hash that grows too large ends the program.
func (s *state) setField(e *entry, name, value []byte) {
	if e.hash == nil {
		e.hash = &hash{}
	}
	if value == nil {
		value = []byte{}
	}
	e.hash.set(name, value)
	e.exists = true
	if e.hash.size > codec.MaxHash {
		s.abort(codec.ErrLargeHash)
	}
}

// hset is HSET and HMSET.
func (c call) hset() codec.Reply {
	if len(c.args)%2 != 0 {
		return c.wrongArgs()
	}
	e := c.key()
	if e.isString() {
		return failure(WrongType)
	}
	before := e.hash.len()
	for pair := range slices.Chunk(c.args[2:], 2) {
		c.setField(e, pair[0], pair[1])
	}
	c.changed(e, "hset")
	if c.name == "hmset" {
		return OK
	}
	return integer(e.hash.len() - before)
}

func (c call) hsetnx() codec.Reply {
	if c.key().hash.has(c.args[2]) {
		return integer(0)
	}
	return c.hset()
}

func (c call) hdel() codec.Reply {
	e := c.key()
	deleted := 0
	for _, name := range c.args[2:] {
		if e.hash.has(name) {
			e.hash.set(name, nil)
			deleted++
		}
	}
	switch {
	case deleted == 0:
	case e.hash.len() > 0:
		c.changed(e, c.name)
	default:
		c.delete(e, c.name)
		c.changed(e, "del")
	}
	return integer(deleted)
}

func (c call) hget() codec.Reply { return optional(c.key().hash.get(c.args[2])) }

func (c call) hexists() codec.Reply { return flag(c.key().hash.has(c.args[2])) }

func (c call) hstrlen() codec.Reply { return integer(len(c.hget().Bytes)) }

func (c call) hlen() codec.Reply { return integer(c.key().hash.len()) }

func (c call) hmget() codec.Reply {
	h := c.key().hash
	values := make([]codec.Reply, len(c.args)-2)
	for i, name := range c.args[2:] {
		values[i] = optional(h.get(name))
	}
	return array(values)
}

// hgetall is HGETALL, HKEYS and HVALS.
func (c call) hgetall() codec.Reply {
	reply := array(nil)
	if c.name == "hgetall" {
		reply.Kind = codec.ReplyMap
	}
	for _, f := range c.key().hash.all() {
		if c.name != "hvals" {
			reply.Items = append(reply.Items, bulk(f.Name))
		}
		if c.name != "hkeys" {
			reply.Items = append(reply.Items, bulk(f.Value))
		}
	}
	return reply
}
