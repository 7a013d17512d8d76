package certs

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"
)

const tokenPrefix = "rcjoin1_"

// ErrToken is all that the bearer of a wrong or expired join token is told.
var ErrToken = errors.New("the join token is wrong, expired or used: make a new one with ringcore certs token")

// token is a join token. Its text is tokenPrefix and these fields, big-endian, in base64url.
// Making and checking one takes the authority's key and no other state.
type token struct {
	Pin     [sha256.Size]byte // hash of the authority's public key
	ID      [8]byte
	Expires int64    // Unix seconds
	MAC     [24]byte // of the fields above
}

// NewToken makes a join token with the authority in dir.
func NewToken(dir string, lifetime time.Duration) (string, error) {
	a, err := loadAuthority(dir)
	if err != nil {
		return "", err
	}
	t := token{Pin: pin(a.cert), Expires: time.Now().Add(lifetime).Unix()}
	_, _ = rand.Read(t.ID[:]) // never fails
	if t.MAC, err = a.mac(t); err != nil {
		return "", err
	}
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(t.bytes()), nil
}

// CheckToken reports whether text has the form of a join token.
func CheckToken(text string) error {
	_, err := parseToken(text)
	return err
}

func parseToken(text string) (token, error) {
	var t token
	text, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	b, err := base64.RawURLEncoding.DecodeString(text)
	if !ok || err != nil || len(b) != binary.Size(t) {
		return t, errors.New("not a join token, or not all of it: ringcore certs token prints one, which begins with " + tokenPrefix)
	}
	_, err = binary.Decode(b, binary.BigEndian, &t)
	return t, err
}

func (t token) bytes() []byte {
	b, _ := binary.Append(nil, binary.BigEndian, t) // all fields have a fixed size
	return b
}

func (t token) id() string { return hex.EncodeToString(t.ID[:]) }

func pin(c *x509.Certificate) [sha256.Size]byte { return sha256.Sum256(c.RawSubjectPublicKeyInfo) }

func (a *authority) mac(t token) (sum [24]byte, err error) {
	secret, err := x509.MarshalPKCS8PrivateKey(a.key)
	if err != nil {
		return sum, err
	}
	key, err := hkdf.Key(sha256.New, secret, nil, "ringcore join token", sha256.Size)
	if err != nil {
		return sum, err
	}
	clear(t.MAC[:])
	h := hmac.New(sha256.New, key)
	h.Write(t.bytes())
	return [24]byte(h.Sum(nil)), nil
}

// config accepts only nodes of the authority that t pins.
func (t token) config() *tls.Config {
	cfg := baseConfig()
	cfg.InsecureSkipVerify = true // replaced by VerifyConnection
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		chain := s.PeerCertificates
		err := errors.New("the node's certificate is not signed by the authority that made the join token")
		if i := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return pin(c) == t.Pin }); i >= 0 {
			_, err = verifyNode(chain, pool(chain[i:i+1]))
		}
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
		}
		return nil
	}
	return cfg
}
