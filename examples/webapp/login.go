package main

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"

	"github.com/jackc/pgx/v5"

	"github.com/ringcore/ringcore"
)

// operator tells Ringcore who uses its console.
func (a *app) operator(r *http.Request) (user, role string, err error) {
	user, err = a.loggedIn(r)
	if err != nil && !errors.Is(err, errNoLogin) {
		a.log.Error("session not read", "err", err)
		return "", "", ringcore.ErrUnavailable // an outage logs nobody out
	}
	return user, "admin", err // only the staff can log in to this shop
}

// The rest of this file stands in for the login that your application already has.

func (a *app) loggedIn(r *http.Request) (user string, err error) {
	cookie, err := r.Cookie("session")
	if err != nil {
		return "", errNoLogin
	}
	err = a.db.QueryRow(r.Context(), `SELECT name FROM sessions WHERE hash = $1 AND expires > now()`, hash(cookie.Value)).Scan(&user)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", errNoLogin
	}
	return user, err
}

func getLogin(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, `<!doctype html><title>Log in</title>
<form method="post"><label>Password <input type="password" name="password"></label> <button>Log in</button></form>`)
}

func (a *app) postLogin(w http.ResponseWriter, r *http.Request) error {
	if subtle.ConstantTimeCompare(hash(r.PostFormValue("password")), hash(a.password)) != 1 {
		return fmt.Errorf("wrong password: %w", errNoLogin)
	}
	token := rand.Text()
	_, err := a.db.Exec(r.Context(), `INSERT INTO sessions VALUES ($1, 'staff', now() + interval '12 hours')`, hash(token))
	if err != nil {
		return err
	}
	// Add Secure when the shop is served over HTTPS.
	http.SetCookie(w, &http.Cookie{Name: "session", Value: token, Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode})
	http.Redirect(w, r, "/ringcore/", http.StatusSeeOther)
	return nil
}

func hash(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}
