package resp

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// Errors in Redis' words, which clients compare.
const (
	noAuth     = "NOAUTH Authentication required."
	wrongPass  = "WRONGPASS invalid username-password pair or user is disabled."
	noPassword = "ERR AUTH <password> called without any password configured for the default user. " +
		"Are you sure your configuration is correct?"
)

// MaxUnauthenticated is the memory that a command may take before the client has authenticated.
const MaxUnauthenticated = 16 << 10

var errRESPNoAuth = wire.Errorf(wire.Unauthenticated, "the command is too long for a client that has not authenticated")

// need is what the command requires when bucket is selected. One that names no keys and is
// not listed is refused to everyone on a secure node.
func (c *command) need(bucket string) auth.Need {
	switch {
	case c.usesKeys() && c.access&accessWrite != 0:
		return auth.Bucket(auth.Write, bucket)
	case c.usesKeys():
		return auth.Bucket(auth.Read, bucket)
	}
	switch c.name {
	case "auth", "hello", "quit", "reset":
		return auth.Public()
	case "ping", "echo", "time", "select", "client", "command", "config", "info", "cluster", "acl", "multi", "exec", "discard", "unwatch":
		return auth.AnyUser()
	case "subscribe", "psubscribe", "unsubscribe", "punsubscribe":
		return auth.AnyUser() // mayWatch checks each database
	case "dbsize", "keys", "scan", "randomkey":
		return auth.Bucket(auth.Read, bucket)
	case "flushdb", "flushall", "script":
		return auth.Bucket(auth.Write, bucket)
	}
	return auth.Need{}
}

// authorize notes in the call if the client may not run it while bucket is selected.
func (c *request) authorize(bucket string) {
	switch s := c.conn.session; {
	case s == nil:
	case c.cmd == nil:
		c.denied = s.Allow("unknown command", auth.AnyUser())
	case c.cmd.name == "flushall":
		for i := 0; i < len(databases) && c.denied == nil; i++ {
			c.denied = s.Allow(c.cmd.name, c.cmd.need(databases[i]))
		}
	case c.destination(bucket) != bucket:
		source := c.cmd.need(bucket)
		if c.cmd.name == "copy" {
			source = auth.Bucket(auth.Read, bucket)
		}
		c.denied = s.Allow(c.cmd.name, source)
		if c.denied == nil {
			c.denied = s.Allow(c.cmd.name, c.cmd.need(c.destination(bucket)))
		}
	default:
		c.denied = s.Allow(c.cmd.name, c.cmd.need(bucket))
	}
}

// denial is a refusal of package auth as an error reply.
func denial(err *wire.Error) string {
	switch err.Code {
	case wire.Unauthenticated:
		return noAuth
	case wire.Forbidden:
		return "NOPERM " + err.Message
	}
	return "ERR " + err.Error()
}

// newSession is the client with these credentials, or with its certificate if they are empty.
// The TLS handshake must be over.
func (c *conn) newSession(name, token string) *auth.Session {
	if c.srv.cfg.Auth == nil {
		return nil
	}
	return c.srv.cfg.Auth.Session(auth.Credentials{
		Listener: "resp", Remote: c.nc.RemoteAddr().String(), Name: name, Token: token, TLS: socket.TLSState(c.nc),
	})
}

// limitUnauthenticated is called when a command begins to arrive. For a client without valid
// credentials it starts the clock and returns how long the command may be; else 0.
func (c *conn) limitUnauthenticated() int {
	if c.srv.cfg.Auth == nil {
		return 0
	}
	if c.session == nil {
		c.session = c.newSession("", "")
	}
	if _, err := c.session.Grant(); err == nil || err.Code != wire.Unauthenticated {
		return 0
	}
	if c.session.Expired() {
		c.quit = true // a pool reconnects with its renewed certificate, but would keep a connection that says NOAUTH
	}
	c.authBy.CompareAndSwap(nil, new(time.Now().Add(c.srv.cfg.StallTimeout)))
	return MaxUnauthenticated
}

// logIn makes the connection that of a user, or answers why not. The name "default" stands for
// the token's owner. Without security it is the only user and has any password, as in Redis.
func (c *request) logIn(name, token string) bool {
	isDefault := name == auth.DefaultName
	if isDefault {
		name = ""
	}
	s := c.conn.newSession(name, token)
	switch err := s.Allow(c.cmd.name, auth.AnyUser()); {
	case s == nil && !isDefault, err != nil && err.Code == wire.Unauthenticated:
		c.error(wrongPass)
	case err != nil:
		c.error(denial(err))
	default:
		c.conn.session = s
		c.conn.authBy.Store(nil)
		return true
	}
	return false
}

// auth is AUTH [user] token.
func (c *request) auth() {
	name := auth.DefaultName
	if len(c.args) == 3 {
		name = string(c.args[1])
	}
	switch {
	case len(c.args) > 3:
		c.error(engine.Syntax)
	case len(c.args) == 2 && c.conn.session == nil:
		c.error(noPassword)
	case c.logIn(name, string(c.args[len(c.args)-1])):
		c.ok()
	}
}

// helloAuth checks the credentials of a HELLO, given as a user and a token or not at all.
func (c *request) helloAuth(credentials [][]byte) bool {
	if credentials != nil {
		return c.logIn(string(credentials[0]), string(credentials[1]))
	}
	err := c.conn.session.Allow(c.cmd.name, auth.AnyUser())
	if err != nil {
		c.error(denial(err))
	}
	return err == nil
}

// acl is ACL WHOAMI.
func (c *request) acl() {
	switch s := c.conn.session; {
	case c.option(1) != "whoami":
		c.error("ERR only ACL WHOAMI is supported: manage users with ringcore user")
	case len(c.args) > 2:
		c.error(engine.WrongArgs("acl|whoami"))
	case s.Anonymous():
		c.word(auth.DefaultName)
	default:
		c.word(s.Name())
	}
}
