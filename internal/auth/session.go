package auth

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// Guard authenticates the clients of one node. Any goroutine may use it.
type Guard struct {
	// Users returns the current users, or false while the node does not know them.
	// It is called for every operation.
	Users func() (Users, bool)
	// AllowPlain serves callers without TLS and without credentials as administrators,
	// while a running cluster is being secured.
	AllowPlain bool
	// Log receives the audit records.
	Log *slog.Logger

	refusals refusals
}

// Credentials are what a caller presents. A token counts before a certificate.
type Credentials struct {
	Listener string // "node", "http" or "resp", for the audit log
	Remote   string // the caller's address, for the audit log
	Token    string
	Name     string               // if set, the user that Token must belong to
	TLS      *tls.ConnectionState // nil on a plain connection
	Required bool                 // Guard.AllowPlain does not apply
}

// Session is a caller. It never changes, so any goroutine may use it.
type Session struct {
	guard            *Guard
	listener, remote string
	optional         bool // it needs no credentials

	name string // as claimed; empty without credentials
	hash []byte // of the token, if there is one

	cert     *x509.Certificate // verified by TLS; nil if there is a token
	certRole Role

	vouched Role // given by the program that embeds the node; empty for the cluster's own users
}

// Session returns the caller that presents c. Wrong credentials make a Session that
// is refused everything but what is public.
func (g *Guard) Session(c Credentials) *Session {
	if g == nil {
		return nil
	}
	s := &Session{guard: g, listener: c.Listener, remote: c.Remote, optional: g.AllowPlain && c.TLS == nil && !c.Required}
	owner := tokenUser(c.Token)
	if s.optional && owner == "" && c.Name == "" {
		c.Token = "" // a password meant for something else, which was ignored before the change-over
	}
	switch {
	case c.Token != "" || c.Name != "":
		s.hash = hashToken(c.Token)
		if c.Name == "" || c.Name == owner {
			s.name = owner
		}
	case c.TLS != nil && len(c.TLS.VerifiedChains) > 0:
		s.cert = c.TLS.VerifiedChains[0][0]
		s.name, s.certRole = certUser(s.cert)
	}
	return s
}

// Vouch returns an HTTP caller whom the embedding program has authenticated. The cluster's user of that name, if any,
// plays no part.
func (g *Guard) Vouch(name string, role Role, remote string) *Session {
	return &Session{guard: g, listener: "program", remote: remote, name: name, vouched: role}
}

// Vouched reports whether s comes from [Guard.Vouch].
func (s *Session) Vouched() bool { return s != nil && s.vouched != "" }

// certUser reads the user from the subject's common name and the role from its
// organizational unit. Both are empty if either is missing.
func certUser(cert *x509.Certificate) (string, Role) {
	for _, unit := range cert.Subject.OrganizationalUnit {
		if role := Role(unit); role.known() && CheckName(cert.Subject.CommonName) == nil {
			return cert.Subject.CommonName, role
		}
	}
	return "", ""
}

// From returns the same caller at another address.
func (s *Session) From(remote string) *Session {
	moved := *s
	moved.remote = remote
	return &moved
}

// Anonymous reports whether the caller has presented no credentials that count.
func (s *Session) Anonymous() bool { return s == nil || s.hash == nil && s.cert == nil && !s.Vouched() }

// Expired reports whether the caller's certificate has expired since the handshake.
func (s *Session) Expired() bool { return s.cert != nil && time.Now().After(s.cert.NotAfter) }

// Name is the user's name. It is proven only if Grant or Allow succeeds.
func (s *Session) Name() string {
	if s.Anonymous() {
		return Anonymous
	}
	return s.name
}

// The reasons for which a caller is not authenticated. None tells whether a user exists.
var (
	errNoCredentials = wire.Errorf(wire.Unauthenticated, "this cluster requires a token or a client certificate")
	errToken         = wire.Errorf(wire.Unauthenticated, "the token is wrong, or was rotated or revoked")
	errNoUser        = wire.Errorf(wire.Unauthenticated, "the certificate names no user and role: "+
		"its CN must be 1 to 64 letters, digits and . _ @ -, and its OU read, write, admin or worker; ringcore certs client makes one")
	errExpired = wire.Errorf(wire.Unauthenticated, "the client certificate has expired")
	errRevoked = wire.Errorf(wire.Unauthenticated, "the certificate's user was removed: only a certificate that is valid from a later time is accepted")
	errNoUsers = wire.Errorf(wire.Unavailable, "this node cannot check credentials while it starts, joins or stops: try again. The nodes of a new cluster wait for ringcore cluster init")
)

// noHash stands in for the hash of a user that does not exist, so that the
// comparison takes as long.
var noHash = make([]byte, len(hashToken("")))

// Grant returns the caller's rights now, or why it has none.
func (s *Session) Grant() (Grant, *wire.Error) {
	if s.Anonymous() {
		if s == nil || s.optional {
			return Grant{Role: Admin}, nil
		}
		return Grant{}, errNoCredentials
	}
	if s.Vouched() {
		return Grant{Role: s.vouched}, nil
	}
	users, known := s.guard.Users()
	if !known {
		return Grant{}, errNoUsers
	}
	user := users[s.name]
	if s.cert != nil {
		return s.certGrant(&user)
	}
	if !user.Exists() {
		user.TokenHash = noHash
	}
	if subtle.ConstantTimeCompare(s.hash, user.TokenHash) != 1 {
		return Grant{}, errToken
	}
	return user.Rights(), nil
}

// grantBeforeUsers is Grant on a node that has no cluster.
func (s *Session) grantBeforeUsers() (Grant, *wire.Error) {
	if s.cert == nil {
		return Grant{}, wire.Errorf(wire.Unauthenticated, "a node without a cluster knows no tokens: leave the token out, and pass an administrator's certificate (--certs-dir)")
	}
	return s.certGrant(new(User))
}

// certGrant is the certificate's role, limited by the user of that name if there is one.
func (s *Session) certGrant(user *User) (Grant, *wire.Error) {
	switch {
	case s.name == "":
		return Grant{}, errNoUser
	case user.Removed != 0 && s.cert.NotBefore.UnixMilli() <= user.Removed:
		return Grant{}, errRevoked
	case s.Expired():
		return Grant{}, errExpired
	}
	if !user.Exists() {
		return Grant{Role: s.certRole}, nil
	}
	grant := user.Rights()
	grant.Role = grant.Role.and(s.certRole)
	return grant, nil
}

// Allow decides whether the caller may run the operation op, which needs n. A
// refusal is written to the audit log. Its code is Unauthenticated or Forbidden, or
// Unavailable while the node does not know the users.
func (s *Session) Allow(op string, n Need) *wire.Error {
	if s == nil || n.scope == scopePublic {
		return nil
	}
	grant, err := s.Grant()
	if err == errNoUsers && n.beforeUsers {
		grant, err = s.grantBeforeUsers()
	}
	if err == nil && !grant.meets(n) {
		err = wire.Errorf(wire.Forbidden, "user %s may not do this: it needs %s", s.Name(), n.String())
	}
	if err != nil && err != errNoUsers {
		s.auditRefusal(op, err)
	}
	return err
}

// May reports whether the caller has the right n. It is for filtering an answer, and audits nothing.
func (s *Session) May(n Need) bool {
	if s == nil {
		return true
	}
	grant, err := s.Grant()
	return err == nil && grant.meets(n)
}

// recheck is how often Watch looks at the caller's rights.
const recheck = 250 * time.Millisecond

// Watch calls revoked if the caller loses the right n before stop is called. It is for
// operations that outlast a call of Allow, such as streams. stop waits for revoked.
func (s *Session) Watch(op string, n Need, revoked func()) (stop func()) {
	if s.Anonymous() || s.Vouched() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	first := time.AfterFunc(recheck, func() { // most operations end before, and cost no goroutine
		defer close(done)
		for ctx.Err() == nil {
			if err := s.Allow(op, n); err != nil && err != errNoUsers {
				revoked()
				return
			}
			system.Sleep(ctx, recheck)
		}
	})
	return func() {
		cancel()
		if !first.Stop() {
			<-done
		}
	}
}

// At most refusalBurst refusals of each kind are logged in a refusalWindow.
const (
	refusalBurst  = 10
	refusalWindow = 10 * time.Second
)

// refusals are limited by kind, so that a flood without credentials does not hide
// what a user tries.
type refusals struct{ unauthenticated, forbidden limiter }

// limiter counts events and picks those to log.
type limiter struct {
	mu      sync.Mutex
	total   uint64
	since   time.Time // start of the window
	logged  int       // in this window
	skipped int       // since the last one logged
}

// add counts an event. If it is to be logged, skipped is how many before it were not.
func (l *limiter) add() (skipped int, log bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total++
	if now := time.Now(); now.Sub(l.since) >= refusalWindow {
		l.since = now
		l.logged = 0
	}
	if l.logged == refusalBurst {
		l.skipped++
		return 0, false
	}
	l.logged++
	skipped = l.skipped
	l.skipped = 0
	return skipped, true
}

func (l *limiter) count() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// Refused counts the operations that were refused, logged or not.
func (g *Guard) Refused() (unauthenticated, forbidden uint64) {
	if g == nil {
		return 0, 0
	}
	return g.refusals.unauthenticated.count(), g.refusals.forbidden.count()
}

// Audit records that the caller ran op, which changes the cluster. attrs are as slog's.
func (s *Session) Audit(op string, attrs ...any) {
	if s != nil {
		s.guard.Log.Info("audit: change", append(s.attrs(s.Name(), op), attrs...)...)
	}
}

func (s *Session) auditRefusal(op string, err *wire.Error) {
	limit := &s.guard.refusals.unauthenticated
	if err.Code == wire.Forbidden {
		limit = &s.guard.refusals.forbidden
	}
	skipped, log := limit.add()
	if !log {
		return
	}
	name := s.Name()
	if s.hash != nil {
		users, _ := s.guard.Users()
		if _, known := users[name]; !known {
			name = "" // part of an unknown token, which may be a secret
		}
	}
	s.guard.Log.Warn("audit: refused", append(s.attrs(name, op), "err", err, "skipped", skipped)...)
}

func (s *Session) attrs(user, op string) []any {
	return []any{"user", user, "listener", s.listener, "remote", s.remote, "op", op}
}
