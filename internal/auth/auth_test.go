package auth

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func guardOf(users Users) (*Guard, *bytes.Buffer) {
	log := new(bytes.Buffer)
	return &Guard{Users: func() (Users, bool) { return users, true }, Log: slog.New(slog.NewTextHandler(log, nil))}, log
}

func (u Users) add(name string, g Grant) (token string) {
	token, hash := NewToken(name)
	u[name] = User{Grant: g, TokenHash: hash}
	return token
}

// verified is a connection whose certificate is valid for two hours, from age ago.
func verified(name, unit string, age time.Duration) *tls.ConnectionState {
	from := time.Now().Add(-age)
	return &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{
		Subject: pkix.Name{CommonName: name, OrganizationalUnit: []string{unit}}, NotBefore: from, NotAfter: from.Add(2 * time.Hour),
	}}}}
}

func codeOf(err *wire.Error) wire.Code {
	if err == nil {
		return wire.OK
	}
	return err.Code
}

func TestAllow(t *testing.T) {
	users := Users{"gone": {Removed: time.Now().Add(-time.Minute).UnixMilli()}}
	root := users.add("root", Grant{Role: Admin})
	shop := users.add("my_shop", Grant{Role: Write, Buckets: []string{"carts"}, Services: []string{"likes"}})
	allKV := users.add("kv", Grant{Role: Admin, Services: []string{"kv"}})
	unverified := &tls.ConnectionState{PeerCertificates: verified("x", "admin", 0).VerifiedChains[0]}
	g, _ := guardOf(users)
	for name, c := range map[string]struct {
		with Credentials
		need Need
		want wire.Code
	}{
		"public":                     {Credentials{Token: "x"}, Public(), wire.OK},
		"no credentials":             {Credentials{}, AnyUser(), wire.Unauthenticated},
		"no rule":                    {Credentials{Token: root}, Need{}, wire.Forbidden},
		"no role":                    {Credentials{Token: root}, Bucket("", "b"), wire.Forbidden},
		"own bucket":                 {Credentials{Token: shop}, Bucket(Write, "carts"), wire.OK},
		"longer bucket":              {Credentials{Token: shop}, Bucket(Read, "carts2"), wire.Forbidden},
		"bucket named as service":    {Credentials{Token: shop}, Bucket(Read, "likes"), wire.Forbidden},
		"service named as bucket":    {Credentials{Token: shop}, Service(Read, "carts"), wire.Forbidden},
		"service kv":                 {Credentials{Token: allKV}, Bucket(Admin, "b"), wire.OK},
		"limited admin":              {Credentials{Token: allKV}, ClusterAdmin(), wire.Forbidden},
		"token under another name":   {Credentials{Name: "root", Token: shop}, AnyUser(), wire.Unauthenticated},
		"name changed in token":      {Credentials{Token: strings.Replace(shop, "my_shop", "root", 1)}, AnyUser(), wire.Unauthenticated},
		"name alone":                 {Credentials{Name: "root"}, AnyUser(), wire.Unauthenticated},
		"certificate":                {Credentials{TLS: verified("x", "admin", 0)}, ClusterAdmin(), wire.OK},
		"unverified certificate":     {Credentials{TLS: unverified}, AnyUser(), wire.Unauthenticated},
		"node's certificate":         {Credentials{TLS: verified("root", "ringcore-node", 0)}, AnyUser(), wire.Unauthenticated},
		"expired certificate":        {Credentials{TLS: verified("x", "read", 3*time.Hour)}, AnyUser(), wire.Unauthenticated},
		"certificate before removal": {Credentials{TLS: verified("gone", "read", time.Hour)}, AnyUser(), wire.Unauthenticated},
		"certificate after removal":  {Credentials{TLS: verified("gone", "read", 0)}, AnyUser(), wire.OK},
		"user limits certificate":    {Credentials{TLS: verified("my_shop", "admin", 0)}, Bucket(Read, "b"), wire.Forbidden},
		"certificate limits user":    {Credentials{TLS: verified("root", "read", 0)}, Bucket(Write, "b"), wire.Forbidden},
		"token before certificate":   {Credentials{Token: "x", TLS: verified("x", "admin", 0)}, AnyUser(), wire.Unauthenticated},
	} {
		if got := codeOf(g.Session(c.with).Allow("op", c.need)); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
	s := g.Session(Credentials{Token: shop})
	if n := testing.AllocsPerRun(100, func() { _ = s.Allow("op", Bucket(Write, "carts")) }); n != 0 {
		t.Errorf("%v allocations for a decision", n)
	}
}

func TestChangeOver(t *testing.T) {
	g, _ := guardOf(nil)
	g.AllowPlain = true
	for with, want := range map[Credentials]wire.Code{
		{}:                            wire.OK,
		{Token: "an old password"}:    wire.OK,
		{Token: "rct_app_WRONG"}:      wire.Unauthenticated,
		{TLS: &tls.ConnectionState{}}: wire.Unauthenticated,
	} {
		if got := codeOf(g.Session(with).Allow("op", ClusterAdmin())); got != want {
			t.Errorf("%+v: %v, want %v", with, got, want)
		}
	}
}

func TestWatchEndsWithinASecond(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		var users atomic.Pointer[Users]
		users.Store(&Users{})
		token := users.Load().add("app", Grant{Role: Read})
		g := &Guard{Users: func() (Users, bool) { return *users.Load(), true }, Log: slog.New(slog.DiscardHandler)}
		revoked := make(chan time.Time, 1)
		defer g.Session(Credentials{Token: token}).Watch("op", AnyUser(), func() { revoked <- time.Now() })()
		removed := <-time.After(time.Minute + time.Millisecond)
		users.Store(&Users{})
		if took := (<-revoked).Sub(removed); took < 0 || took > time.Second/2 {
			t.Errorf("ended %v after the removal", took)
		}
	})
}

func TestRefusalsAreLoggedAtABoundedRate(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		users := Users{}
		token := users.add("app", Grant{Role: Read})
		g, log := guardOf(users)
		unknown := g.Session(Credentials{Token: "rct_SECRET_SECRET"})
		for range 1000 {
			_ = unknown.Allow("get", AnyUser())
		}
		_ = g.Session(Credentials{Token: token}).Allow("leave", ClusterAdmin())
		<-time.After(refusalWindow)
		_ = unknown.Allow("get", AnyUser())
		text := log.String()
		if strings.Count(text, "\n") != refusalBurst+2 || !strings.Contains(text, "skipped=990") ||
			!strings.Contains(text, "user=app") || strings.Contains(text, "SECRET") || strings.Contains(text, token) {
			t.Errorf("the log:\n%s", text)
		}
		if unauthenticated, forbidden := g.Refused(); unauthenticated != 1001 || forbidden != 1 {
			t.Errorf("counted %d and %d", unauthenticated, forbidden)
		}
	})
}

func FuzzToken(f *testing.F) {
	users := Users{"gone": {Removed: 1}}
	users.add("app", Grant{Role: Admin})
	g, _ := guardOf(users)
	for _, token := range []string{"", "rct_", "rct__", "rct_app_", "rct_gone_", "_"} {
		f.Add("", token)
		f.Add("app", token)
	}
	f.Fuzz(func(t *testing.T, name, token string) {
		if grant, err := g.Session(Credentials{Name: name, Token: token}).Grant(); err == nil {
			t.Errorf("%q with %q has %v", name, token, grant)
		}
	})
}
