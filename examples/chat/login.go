package main

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

var validName = regexp.MustCompile(`^[a-z0-9]{1,32}$`)

// sessions keeps the user's name in a signed cookie. It stands in for a real log-in: it asks for no password.
type sessions struct {
	secret string
	random string // takes the place of an empty secret
}

func newSessions() *sessions { return &sessions{random: rand.Text()} }

func (s *sessions) signed(name string) string {
	mac := hmac.New(sha256.New, []byte(cmp.Or(s.secret, s.random)))
	_, _ = mac.Write([]byte(name)) // never fails
	return fmt.Sprintf("%s.%x", name, mac.Sum(nil))
}

func (s *sessions) login(w http.ResponseWriter, r *http.Request) {
	name := r.URL.Query().Get("name")
	if !validName.MatchString(name) {
		http.Error(w, "a name has 1 to 32 small letters and digits", http.StatusBadRequest)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: "session", Value: s.signed(name), HttpOnly: true, Secure: r.TLS != nil, SameSite: http.SameSiteLaxMode})
}

// user names the sender of a request. Handlers get that name from tx.Caller().
func (s *sessions) user(r *http.Request) (string, error) {
	cookie, err := r.Cookie("session")
	if err != nil {
		return "", errors.New("log in first")
	}
	name, _, _ := strings.Cut(cookie.Value, ".")
	if !hmac.Equal([]byte(cookie.Value), []byte(s.signed(name))) {
		return "", errors.New("log in again")
	}
	return name, nil
}
