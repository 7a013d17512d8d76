package resp

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

const (
	maxSubscriptions     = 10_000 // of a connection
	subscriptionOverhead = 64     // bytes, besides the name
)

// dbSet has a bit for each database.
type dbSet uint16

func (s dbSet) has(db int) bool { return s&(1<<db) != 0 }

// subscriber holds a connection's subscriptions, each with the databases that it covers.
type subscriber struct {
	channels, patterns map[string]dbSet
	joined             dbSet
	inbox              inbox
	account            *memory.Account // of the names
}

func (s *subscriber) count() int { return len(s.channels) + len(s.patterns) }

// channelPrefixes returns how the channels of db begin.
func channelPrefixes(db int) (keyspace, keyevent string) {
	n := strconv.Itoa(db)
	return "__keyspace@" + n + "__:", "__keyevent@" + n + "__:"
}

// mayMatch reports whether a channel or pattern can match a channel with the prefix.
func mayMatch(name []byte, pattern bool, prefix string) bool {
	for i := 0; pattern && i < len(name); i++ {
		if engine.Match(name[:i+1], []byte(prefix)) {
			return true
		}
	}
	return strings.HasPrefix(string(name), prefix)
}

// subscriptions serves SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE and PUNSUBSCRIBE.
func (c *request) subscriptions() {
	conn := c.conn
	if conn.tx != nil {
		c.refuse("ERR Command not allowed inside a transaction")
		return
	}
	if conn.sub == nil {
		conn.sub = &subscriber{
			channels: map[string]dbSet{}, patterns: map[string]dbSet{},
			inbox: inbox{nc: conn.nc}, account: memory.NewAccount(conn.srv.cfg.Budget),
		}
	}
	defer conn.leaveUnused()
	verb, pattern := strings.CutPrefix(c.cmd.name, "p")
	table := conn.sub.channels
	if pattern {
		table = conn.sub.patterns
	}
	if verb == "unsubscribe" {
		c.unsubscribe(table)
	} else if err := c.subscribe(table, pattern); err != nil {
		c.fail(err)
	}
}

// subscribe adds all of the call's names to table, or none.
func (c *request) subscribe(table map[string]dbSet, pattern bool) (err error) {
	sub := c.conn.sub
	names := c.args[1:]
	added := map[string]dbSet{}
	size := 0
	for _, name := range names {
		_, old := table[string(name)]
		if _, repeated := added[string(name)]; old || repeated {
			continue
		}
		if sub.count()+len(added) >= maxSubscriptions || pattern && len(name) > MaxPattern {
			return wire.Errorf(wire.TooLarge, "a connection may have %d subscriptions, and a pattern %d bytes", maxSubscriptions, MaxPattern)
		}
		if added[string(name)], err = c.conn.joinMatching(name, pattern); err != nil {
			return err
		}
		size += len(name) + subscriptionOverhead
	}
	if err := sub.account.Grow(size); err != nil {
		return err
	}
	for _, name := range names {
		table[string(name)] |= added[string(name)]
		c.confirm(string(name))
	}
	return nil
}

// joinMatching joins the feeds of the databases that name covers. It skips those that are not exact or
// that the user may not read, unless none remains.
func (c *conn) joinMatching(name []byte, pattern bool) (dbs dbSet, skipped error) {
	for db, bucket := range databases {
		if keyspace, keyevent := channelPrefixes(db); !mayMatch(name, pattern, keyspace) && !mayMatch(name, pattern, keyevent) {
			continue
		}
		if err := cmp.Or(c.mayWatch(db), c.srv.kv.CheckPrograms(bucket)); err != nil {
			skipped = cmp.Or(skipped, err)
			continue
		}
		if err := c.srv.feeds.join(c.srv, db, &c.sub.inbox); err != nil {
			return 0, err
		}
		dbs |= 1 << db
		c.sub.joined |= dbs
	}
	if dbs == 0 {
		return 0, skipped
	}
	return dbs, nil
}

func (c *conn) mayWatch(db int) error {
	if err := c.session.Allow("subscribe", auth.Bucket(auth.Read, databases[db])); err != nil {
		return err
	}
	return nil
}

// unsubscribe removes the call's names from table, or all if it has none.
func (c *request) unsubscribe(table map[string]dbSet) {
	var names []string
	for _, name := range c.args[1:] {
		names = append(names, string(name))
	}
	if names == nil {
		names = slices.Sorted(maps.Keys(table))
	}
	for _, name := range names {
		if _, ok := table[name]; ok {
			delete(table, name)
			c.conn.sub.account.Shrink(len(name) + subscriptionOverhead)
		}
		c.confirm(name)
	}
	if len(names) == 0 {
		c.push(3, c.cmd.name)
		c.null()
		c.int(int64(c.conn.sub.count()))
	}
}

func (c *request) confirm(name string) {
	c.push(3, c.cmd.name, name)
	c.int(int64(c.conn.sub.count()))
}

// push begins an out-of-band message of n items with words.
func (r *reply) push(n int, words ...string) {
	start := len(r.b)
	r.array(n)
	if r.proto >= 3 {
		r.b[start] = '>'
	}
	r.word(words...)
}

// leaveUnused leaves the feeds that no subscription covers.
func (c *conn) leaveUnused() {
	var used dbSet
	for _, table := range []map[string]dbSet{c.sub.channels, c.sub.patterns} {
		for _, dbs := range table {
			used |= dbs
		}
	}
	c.srv.feeds.keep(&c.sub.inbox, used)
	c.sub.joined = used
	if c.sub.count() == 0 {
		c.sub.account.Release()
		c.sub = nil
	}
}

func (c *conn) unsubscribeAll() {
	if c.sub != nil {
		c.sub.channels = nil
		c.sub.patterns = nil
		c.leaveUnused()
	}
}

// restricts reports whether call means something else to a RESP2 subscriber, which could not tell an
// ordinary reply from a message.
func (c *conn) restricts(call *request) bool {
	if c.sub == nil || c.proto >= 3 {
		return false
	}
	name := call.option(0)
	allowed := name == "quit" || name == "reset" || strings.HasSuffix(name, "subscribe")
	return !allowed || call.problem() != ""
}

// answerSubscribed answers a call that c restricts.
func (c *conn) answerSubscribed(call *request) {
	r := reply{b: c.out, proto: c.proto}
	switch name := call.option(0); {
	case call.problem() != "":
		r.error(call.problem())
	case name == "ping" && len(call.args) > 2:
		r.error(engine.WrongArgs(name))
	case name == "ping":
		r.push(2, "pong", string(slices.Concat(call.args[1:]...)))
	default:
		r.error(fmt.Sprintf("ERR Can't execute '%s': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context", name))
	}
	c.out = r.b
}

// notify sends the notifications that wait. It fails if the user has lost the right to one.
func (c *conn) notify() error {
	if c.sub == nil {
		return nil
	}
	in := &c.sub.inbox
	in.woken.Store(false)
	for range MaxBatch * 64 { // then the client's commands are served
		n := in.take()
		if n == nil {
			return c.write()
		}
		if !c.sub.joined.has(n.db) {
			continue
		}
		if err := c.mayWatch(n.db); err != nil {
			return err
		}
		c.publish(n.keyspace, n.event)
		c.publish(n.keyevent, n.key)
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(time.Millisecond)) // fails only if it is closed
	return c.write()
}

// publish sends a message for each subscription that matches channel.
func (c *conn) publish(channel, payload string) {
	send := func(words ...string) {
		r := reply{b: c.out, proto: c.proto}
		r.push(len(words), words...)
		c.out = r.b
		c.flushIfLong()
	}
	if _, ok := c.sub.channels[channel]; ok {
		send("message", channel, payload)
	}
	for pattern := range c.sub.patterns {
		if engine.Match([]byte(pattern), []byte(channel)) {
			send("pmessage", pattern, channel, payload)
		}
	}
}
