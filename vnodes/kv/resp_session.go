package kv

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// respRedisVersion is the Redis whose behaviour clients may expect of the
// commands that are served; some choose what they send by it.
const respRedisVersion = "7.0.0"

func (c *respCall) bye() {
	c.conn.quit = true
	c.ok()
}

// reset is RESET: the connection is as a new one.
func (c *respCall) reset() {
	conn := c.conn
	conn.endTx()
	conn.unsubscribeAll()
	conn.db, conn.bucket, conn.name = 0, respBuckets[0], ""
	conn.proto, c.proto = 2, 2
	conn.session = conn.newSession("", "")
	c.text("RESET")
}

// respBuckets is the bucket of each database.
var respBuckets = func() (names [16]string) {
	names[0] = codec.DefaultBucket
	for i := 1; i < len(names); i++ {
		names[i] = fmt.Sprintf("redis-%d", i)
	}
	return names
}()

func (c *respCall) selectDB() {
	switch n, ok := engine.Integer(c.args[1]); {
	case !ok:
		c.error(engine.NotInteger)
	case n < 0 || n >= int64(len(respBuckets)):
		c.error("ERR DB index is out of range")
	default:
		c.conn.db, c.conn.bucket = int(n), respBuckets[n]
		c.ok()
	}
}

// hello is HELLO [version [AUTH user password] [SETNAME name]].
func (c *respCall) hello() {
	proto, name := c.conn.proto, c.conn.name
	if len(c.args) > 1 {
		n, ok := engine.Integer(c.args[1])
		switch {
		case !ok:
			c.error("ERR Protocol version is not an integer or out of range")
			return
		case n < 2 || n > 3:
			c.error("NOPROTO unsupported protocol version")
			return
		}
		proto = int(n)
	}
	var credentials [][]byte
	for i := 2; i < len(c.args); {
		switch left := len(c.args) - i - 1; {
		case c.option(i) == "auth" && left >= 2:
			credentials = c.args[i+1 : i+3]
			i += 3
		case c.option(i) == "setname" && left >= 1:
			name = string(c.args[i+1])
			i += 2
		default:
			c.error(fmt.Sprintf("ERR Syntax error in HELLO option '%s'", engine.Clip(c.args[i])))
			return
		}
	}
	if !validClientName(name) {
		c.error(respBadName)
		return
	}
	if c.helloAuth(credentials) {
		c.conn.proto, c.conn.name, c.proto = proto, name, proto
		c.describeServer()
	}
}

// describeServer is the reply to HELLO.
func (c *respCall) describeServer() {
	c.pairs(7)
	c.word("server")
	c.word("ringcore")
	c.word("version")
	c.word(respRedisVersion)
	c.word("proto")
	c.int(int64(c.proto))
	c.word("id")
	c.int(c.conn.id)
	c.word("mode")
	c.word("standalone")
	c.word("role")
	c.word("master")
	c.word("modules")
	c.array(0)
}

const respBadName = "ERR Client names cannot contain spaces, newlines or special characters."

func validClientName(s string) bool {
	return len(s) <= 256 && strings.IndexFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }) < 0
}

// client is CLIENT SETNAME|GETNAME|SETINFO|ID|INFO.
func (c *respCall) client() {
	conn := c.conn
	sub, n := c.option(1), len(c.args)
	if takes, known := map[string]int{"id": 2, "getname": 2, "info": 2, "setname": 3, "setinfo": 4}[sub]; known && n != takes {
		c.error(engine.WrongArgs("client|" + sub))
		return
	}
	switch sub {
	case "id":
		c.int(conn.id)
	case "getname":
		if conn.name == "" {
			c.null()
		} else {
			c.word(conn.name)
		}
	case "setname":
		if !validClientName(string(c.args[2])) {
			c.error(respBadName)
			return
		}
		conn.name = string(c.args[2])
		c.ok()
	case "setinfo":
		c.setInfo()
	case "info":
		c.word(fmt.Sprintf("id=%d addr=%s laddr=%s name=%s db=%d lib-name=%s resp=%d\n",
			conn.id, conn.nc.RemoteAddr(), conn.nc.LocalAddr(), conn.name, conn.db, conn.library, conn.proto))
	default:
		c.unknownSub()
	}
}

func (c *respCall) setInfo() {
	value := string(c.args[3])
	switch what := c.option(2); {
	case what != "lib-name" && what != "lib-ver":
		c.error(fmt.Sprintf("ERR Unrecognized option '%s'", engine.Clip(c.args[2])))
	case !validClientName(value):
		c.error("ERR lib-name and lib-ver cannot contain spaces, newlines or special characters.")
	default:
		if what == "lib-name" {
			c.conn.library = value
		}
		c.ok()
	}
}

// config is CONFIG GET pattern …. Tools ask a few names before they begin.
func (c *respCall) config() {
	if c.option(1) == "set" && c.option(2) == "notify-keyspace-events" {
		c.setNotifications()
		return
	}
	if c.option(1) != "get" {
		c.unknownSub()
		return
	}
	if len(c.args) < 3 {
		c.error(engine.WrongArgs("config|get"))
		return
	}
	var found [][2]string
	for _, kv := range [...][2]string{
		{"appendonly", "yes"},
		{"databases", strconv.Itoa(len(respBuckets))},
		{"maxclients", strconv.Itoa(c.conn.srv.cfg.Clients)},
		{"maxmemory", "0"},
		{"maxmemory-policy", "noeviction"},
		{"notify-keyspace-events", "AKE"},
		{"proto-max-bulk-len", strconv.Itoa(respMaxBulk)},
		{"save", ""},
		{"timeout", "0"},
	} {
		for i := 2; i < len(c.args); i++ {
			if globMatch([]byte(c.option(i)), []byte(kv[0])) {
				found = append(found, kv)
				break
			}
		}
	}
	c.pairs(len(found))
	for _, kv := range found {
		c.word(kv[0])
		c.word(kv[1])
	}
}

// info is INFO [section …].
func (c *respCall) info() {
	wanted := func(section string) bool {
		for i := 1; i < len(c.args); i++ {
			switch c.option(i) {
			case "all", "everything", "default", section:
				return true
			}
		}
		return len(c.args) == 1
	}
	var b strings.Builder
	for _, s := range c.sections() {
		if wanted(strings.ToLower(s.name)) {
			if b.Len() > 0 {
				b.WriteString("\r\n")
			}
			fmt.Fprintf(&b, "# %s\r\n", s.name)
			for _, f := range s.fields {
				fmt.Fprintf(&b, "%s:%s\r\n", f.Name, f.Value)
			}
		}
	}
	c.word(b.String())
}

type infoSection struct {
	name   string
	fields []InfoField
}

func (c *respCall) sections() []infoSection {
	s := c.conn.srv
	up := int64(s.cfg.now().Sub(s.started) / time.Second)
	var mem runtime.MemStats
	runtime.ReadMemStats(&mem)
	list := []infoSection{
		{"Server", []InfoField{
			{"redis_version", respRedisVersion},
			{"redis_mode", "standalone"},
			{"os", runtime.GOOS + " " + runtime.GOARCH},
			{"arch_bits", strconv.Itoa(strconv.IntSize)},
			{"process_id", strconv.Itoa(os.Getpid())},
			{"ringcore_version", s.cfg.Version},
			{"uptime_in_seconds", strconv.FormatInt(up, 10)},
		}},
		{"Clients", []InfoField{
			{"connected_clients", strconv.Itoa(s.clients())}, {"maxclients", strconv.Itoa(s.cfg.Clients)}, {"blocked_clients", "0"},
		}},
		{"Memory", []InfoField{
			{"used_memory", strconv.FormatUint(mem.HeapAlloc, 10)}, {"maxmemory", "0"}, {"maxmemory_policy", "noeviction"},
		}},
		{"Persistence", []InfoField{{"loading", "0"}}}, // clients wait for that when they connect
		{"Stats", []InfoField{
			{"total_connections_received", strconv.FormatInt(s.accepted.Load(), 10)},
			{"total_commands_processed", strconv.FormatInt(s.served.Load(), 10)},
		}},
		{"Replication", []InfoField{{"role", "master"}, {"connected_slaves", "0"}}},
		{"Cluster", []InfoField{{"cluster_enabled", "0"}}},
	}
	if s.cfg.Info != nil {
		list = append(list, infoSection{"Ringcore", s.cfg.Info()})
	}
	return list
}
