package admin

import (
	"context"
	"net/http"
	"time"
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
	Role     string   `json:"role"`               // read, write or admin
	Buckets  []string `json:"buckets,omitempty"`  // the role holds for these and the services; everywhere if both are empty
	Services []string `json:"services,omitempty"` // whole services
}

// UserView is a user, without its token.
type UserView struct {
	Name     string    `json:"name"`
	Role     string    `json:"role"`     // read, write or admin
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
