package resp

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// redisVersion is the Redis whose behaviour clients may expect of the
// commands that are served; some choose what they send by it.
const redisVersion = "7.0.0"

func (c *request) bye() {
	c.conn.quit = true
	c.ok()
}

// reset is RESET: the connection is as a new one.
func (c *request) reset() {
	conn := c.conn
	conn.endTx()
	conn.unsubscribeAll()
	conn.db = 0
	conn.bucket = databases[0]
	conn.name = ""
	conn.proto = 2
	c.proto = 2
	conn.session = conn.newSession("", "")
	c.text("RESET")
}

// databases is the bucket of each database.
var databases = func() (names [engine.Databases]string) {
	names[0] = codec.DefaultBucket
	for i := 1; i < len(names); i++ {
		names[i] = fmt.Sprintf("redis-%d", i)
	}
	return names
}()

func (c *request) selectDB() {
	db, problem := engine.ParseDB(c.args[1])
	if problem != "" {
		c.error(problem)
		return
	}
	c.conn.db = db
	c.conn.bucket = databases[db]
	c.ok()
}

// hello is HELLO [version [AUTH user password] [SETNAME name]].
func (c *request) hello() {
	proto := c.conn.proto
	name := c.conn.name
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
		c.error(badName)
		return
	}
	if c.helloAuth(credentials) {
		c.conn.proto = proto
		c.conn.name = name
		c.proto = proto
		c.pairs(7)
		c.word("server", "ringcore", "version", redisVersion, "proto")
		c.int(int64(proto))
		c.word("id")
		c.int(c.conn.id)
		c.word("mode", "standalone", "role", "master", "modules")
		c.array(0)
	}
}

const badName = "ERR Client names cannot contain spaces, newlines or special characters."

func validClientName(s string) bool {
	return len(s) <= 256 && strings.IndexFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }) < 0
}

// client is CLIENT SETNAME|GETNAME|SETINFO|ID|INFO|TRACKING|CACHING.
func (c *request) client() {
	conn := c.conn
	sub := c.option(1)
	takes, fixed := map[string]int{"id": 2, "getname": 2, "info": 2, "setname": 3, "setinfo": 4}[sub]
	switch {
	case fixed && len(c.args) != takes:
		c.error(engine.WrongArgs("client|" + sub))
	case sub == "id":
		c.int(conn.id)
	case sub == "getname" && conn.name == "":
		c.null()
	case sub == "getname":
		c.word(conn.name)
	case sub == "setname" && !validClientName(string(c.args[2])):
		c.error(badName)
	case sub == "setname":
		conn.name = string(c.args[2])
		c.ok()
	case sub == "setinfo":
		c.setInfo()
	case sub == "info":
		c.word(fmt.Sprintf("id=%d addr=%s laddr=%s name=%s db=%d lib-name=%s resp=%d\n",
			conn.id, conn.nc.RemoteAddr(), conn.nc.LocalAddr(), conn.name, conn.db, conn.library, conn.proto))
	case sub == "tracking" && c.option(2) == "off":
		c.ok()
	case sub == "tracking", sub == "caching":
		c.error("ERR client-side caching is not supported: turn it off in the client (DisableCache in rueidis and valkey-go)")
	default:
		c.unknownSub()
	}
}

// cluster refuses CLUSTER, beginning with Redis' words: some clients then go on without it.
func (c *request) cluster() {
	c.error("ERR This instance has cluster support disabled: every Ringcore node serves all keys, so connect with a client for a single server")
}

func (c *request) setInfo() {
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

// config is CONFIG GET pattern …, and CONFIG SET notify-keyspace-events. That changes nothing: all events are always on.
func (c *request) config() {
	const classes = "Ag$lshzxeKEtmdn"
	switch sub := c.option(1); {
	case sub != "get" && (sub != "set" || c.option(2) != "notify-keyspace-events"):
		c.unknownSub()
	case len(c.args) < 3, sub == "set" && len(c.args) != 4:
		c.error(engine.WrongArgs("config|" + sub))
	case sub == "get":
		c.settings()
	case strings.Trim(string(c.args[3]), classes) != "":
		c.error("ERR Invalid event class character. Use '" + classes + "'.")
	default:
		c.ok()
	}
}

// settings is the reply to CONFIG GET. Tools ask a few names before they begin.
func (c *request) settings() {
	var found []string
	for _, kv := range [...][2]string{
		{"appendonly", "yes"},
		{"databases", strconv.Itoa(len(databases))},
		{"maxclients", strconv.Itoa(c.conn.srv.cfg.Clients)},
		{"maxmemory", "0"},
		{"maxmemory-policy", "noeviction"},
		{"notify-keyspace-events", "AKE"},
		{"proto-max-bulk-len", strconv.Itoa(maxBulk)},
		{"save", ""},
		{"timeout", "0"},
	} {
		for i := 2; i < len(c.args); i++ {
			if engine.Match([]byte(c.option(i)), []byte(kv[0])) {
				found = append(found, kv[:]...)
				break
			}
		}
	}
	c.pairs(len(found) / 2)
	c.word(found...)
}

// info is INFO [section …].
func (c *request) info() {
	wanted := func(section string) bool {
		for i := 1; i < len(c.args); i++ {
			switch c.option(i) {
			case "all", "everything", "default", section:
				return true
			}
		}
		return len(c.args) == 1
	}
	sections := c.sections()
	if wanted("keyspace") {
		sections = append(sections, infoSection{"Keyspace", c.keyspace()})
	}
	var b strings.Builder
	for _, s := range sections {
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

func (c *request) sections() []infoSection {
	s := c.conn.srv
	up := int64(s.cfg.Now().Sub(s.started) / time.Second)
	var mem runtime.MemStats
	runtime.ReadMemStats(&mem)
	list := []infoSection{
		{"Server", []InfoField{
			{"redis_version", redisVersion},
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

// keyspace returns a line for each database that has keys and that the user may read.
func (c *request) keyspace() (fields []InfoField) {
	sizes := c.conn.srv.census.get(c.ctx, c.conn.srv)
	for db, bucket := range databases {
		if u := sizes[bucket]; u.Keys > 0 && c.conn.session.May(auth.Bucket(auth.Read, bucket)) {
			fields = append(fields, InfoField{fmt.Sprint("db", db), fmt.Sprintf("keys=%d,expires=%d,avg_ttl=0", u.Keys, u.Expiring)})
		}
	}
	return fields
}

const (
	censusWait   = time.Second           // clients send INFO when they connect, and must not wait for a slow partition
	censusPerKey = 10 * time.Microsecond // how long a count is reused, up to censusMaxAge
	censusMaxAge = time.Minute
	censusRetry  = 5 * time.Second
)

// census shares the counting of keys among a server's clients.
type census struct {
	mu      sync.Mutex
	sizes   map[string]Size // the last complete count
	due     time.Time
	running chan struct{} // closed when the count under way ends; nil if there is none
}

// get returns the sizes of the buckets. They are old or missing if a count fails or takes long.
func (n *census) get(ctx context.Context, s *server) map[string]Size {
	n.mu.Lock()
	if n.running == nil && !time.Now().Before(n.due) {
		n.running = make(chan struct{})
		s.goroutines.Go(func() { n.count(s) })
	}
	running := n.running
	n.mu.Unlock()
	if running != nil {
		select {
		case <-running:
		case <-time.After(censusWait):
		case <-ctx.Done():
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sizes
}

func (n *census) count(s *server) {
	sizes, err := s.store.Sizes(s.ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	age := censusRetry
	if err == nil {
		n.sizes = sizes
		age = 0
		for _, u := range sizes {
			age = min(age+time.Duration(u.Keys)*censusPerKey, censusMaxAge)
		}
	}
	close(n.running)
	n.due = time.Now().Add(age)
	n.running = nil
}
