package admin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/auth"
)

// Users manage who may use a secure cluster. A change returns when every member that is
// up knows it, or two seconds later.
type Users interface {
	// Users are those with a token, ordered by name.
	Users(ctx context.Context) ([]UserView, error)
	// AddUser fails with wire.Conflict if the user exists.
	AddUser(ctx context.Context, req UserRequest) (UserToken, error)
	// RotateUser replaces the user's token. It fails with wire.NotFound if there is none.
	RotateUser(ctx context.Context, name string) (UserToken, error)
	// RemoveUser revokes the token and all client certificates of that name.
	RemoveUser(ctx context.Context, name string) (UserRemoved, error)
}

// UserRequest describes a new user.
type UserRequest struct {
	Name     string   `json:"name"`
	Role     string   `json:"role"`               // read, write, admin or worker
	Buckets  []string `json:"buckets,omitempty"`  // the role holds for these and the services; everywhere if both are empty
	Services []string `json:"services,omitempty"` // whole services
}

// UserView is a user, without its token.
type UserView struct {
	Name     string    `json:"name"`
	Role     string    `json:"role"`     // read, write, admin or worker
	Buckets  []string  `json:"buckets"`  // the role holds for these and the services; everywhere if both are empty
	Services []string  `json:"services"` // whole services
	Issued   time.Time `json:"issued"`   // when its token was made
}

// UserToken is a new token. The cluster stores only its hash and cannot show it again.
type UserToken struct {
	Name  string `json:"name"`
	Token string `json:"token"`
}

// UserRemoved says that a user's credentials are revoked.
type UserRemoved struct {
	Name     string `json:"name"`
	HadToken bool   `json:"had_token"` // false: no such user was added; certificates of that name are revoked all the same
}

func (a *api) userRoutes() []route {
	return []route{
		{"GET", "/v1/users", "the users that have a token", answer(a.getUsers)},
		{"POST", "/v1/users", `{"name":"app","role":"write","buckets":["carts"]}: adds a user and returns its token`, accept(a.postUser)},
		{"POST", "/v1/users/{name}/rotate", "replaces the user's token", answer(a.postRotate)},
		{"DELETE", "/v1/users/{name}", "revokes the user's token and client certificates", answer(a.deleteUser)},
		{"GET", "/v1/backup/users", "all users with the hashes of their tokens, and the names that were removed", answer(a.getBackupUsers)},
		{"POST", "/v1/restore/users", "adds those users of a backup whose names the cluster does not know; with replace, changes the others too", accept(a.postRestoreUsers)},
		{"GET", "/v1/session", "the caller's name and role", answer(a.getSession)},
		{"POST", "/v1/session", "logs a browser in: sets a cookie for the bearer token", a.postSession},
		{"DELETE", "/v1/session", "logs a browser out", a.deleteSession},
	}
}

func (a *api) getUsers(r *http.Request) (any, error) {
	users, err := a.node.Users(r.Context())
	return orEmpty(users), err
}

func (a *api) postUser(r *http.Request, req UserRequest) (any, error) {
	return a.node.AddUser(r.Context(), req)
}

// postRotate, like deleteUser, may revoke the token of its own request, which must go on.
func (a *api) postRotate(r *http.Request) (any, error) {
	return a.node.RotateUser(context.WithoutCancel(r.Context()), r.PathValue("name"))
}

func (a *api) deleteUser(r *http.Request) (any, error) {
	return a.node.RemoveUser(context.WithoutCancel(r.Context()), r.PathValue("name"))
}

// Limits of the console's log-ins.
const (
	loginLifetime = 12 * time.Hour
	loginsPerUser = 16 // one more ends the oldest
)

// SessionView is who the caller is.
type SessionView struct {
	User     string   `json:"user"`     // anonymous where no credentials are required
	Role     string   `json:"role"`     // read, write, admin or worker
	Buckets  []string `json:"buckets"`  // the role holds for these and the services; everywhere if both are empty
	Services []string `json:"services"` // whole services

	External bool `json:"external,omitempty"` // the user has logged in to the program that serves this API, and logs out there
}

// logins are the browsers that have logged in at this node. A browser cannot send a header
// with an event stream, so it trades its token for a cookie. The cookie ends with the token.
type logins struct {
	mu     sync.Mutex
	byHash map[[sha256.Size]byte]login // by the hash of the cookie's value
}

type login struct {
	session *auth.Session
	expires time.Time
}

// loginCookie is the cookie for r's host, without a value. Browsers share cookies between
// ports and paths, so each node of one host needs its own name. SameSite and the check of origins
// in admit keep other sites from using it.
func loginCookie(r *http.Request) *http.Cookie {
	return &http.Cookie{
		Name: fmt.Sprintf("__Host-ringcore-%.4x", sha256.Sum256([]byte(r.Host+linkPrefix(r)))),
		Path: "/", Secure: true, HttpOnly: true, SameSite: http.SameSiteStrictMode,
	}
}

// loginKey is the key in byHash of r's cookie.
func loginKey(r *http.Request) (key [sha256.Size]byte, ok bool) {
	if r.Header.Get("Cookie") == "" {
		return key, false
	}
	c, err := r.Cookie(loginCookie(r).Name)
	if err != nil {
		return key, false
	}
	return sha256.Sum256([]byte(c.Value)), true
}

// find returns the session of r's cookie; nil if there is none.
func (l *logins) find(r *http.Request) *auth.Session {
	key, ok := loginKey(r)
	if !ok {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if found := l.byHash[key]; time.Now().Before(found.expires) {
		return found.session
	}
	return nil
}

// add returns the value of a new cookie for s.
func (l *logins) add(s *auth.Session) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var oldest [sha256.Size]byte
	now := time.Now()
	own := 0
	for key, x := range l.byHash {
		switch {
		case now.After(x.expires):
			delete(l.byHash, key)
		case x.session.Name() == s.Name():
			own++
			if own == 1 || x.expires.Before(l.byHash[oldest].expires) {
				oldest = key
			}
		}
	}
	if own >= loginsPerUser {
		delete(l.byHash, oldest)
	}
	if l.byHash == nil {
		l.byHash = map[[sha256.Size]byte]login{}
	}
	value := rand.Text()
	l.byHash[sha256.Sum256([]byte(value))] = login{s, now.Add(loginLifetime)}
	return value
}

func (l *logins) remove(r *http.Request) {
	if key, ok := loginKey(r); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.byHash, key)
	}
}

func (a *api) getSession(r *http.Request) (any, error) {
	s := callerOf(r).session
	grant, err := s.Grant()
	if err != nil {
		return nil, err
	}
	return SessionView{s.Name(), string(grant.Role), orEmpty(grant.Buckets), orEmpty(grant.Services), s.Vouched()}, nil
}

// postSession sets a cookie for a token. A cookie cannot get another one: it would never expire.
func (a *api) postSession(w http.ResponseWriter, r *http.Request) {
	if s := callerOf(r).session; !s.Anonymous() && !s.Vouched() && bearerToken(r) != "" {
		c := loginCookie(r)
		c.Value = a.logins.add(s)
		c.MaxAge = int(loginLifetime.Seconds())
		http.SetCookie(w, c)
	}
	answer(a.getSession)(w, r)
}

func (a *api) deleteSession(w http.ResponseWriter, r *http.Request) {
	a.logins.remove(r)
	c := loginCookie(r)
	c.MaxAge = -1
	http.SetCookie(w, c)
	w.WriteHeader(http.StatusNoContent)
}
