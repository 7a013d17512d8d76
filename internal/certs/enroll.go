package certs

import (
	"crypto"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// enrollRequest trades a join token for a node's certificate. The reply is PEM: that
// certificate, then the trusted authorities.
type enrollRequest struct {
	Token string   `json:"token"`
	Hosts []string `json:"hosts"`
	CSR   []byte   `json:"csr"` // proves possession of the key; nothing else is taken from it
}

// Enrollment is a new node's request for a certificate.
type Enrollment struct {
	TLS     *tls.Config // for the connection that carries Request
	Request []byte      // holds the token
	dir     string
}

// NewEnrollment prepares to get a certificate for hosts into dir. The key is written first and
// kept, so that the same request can be repeated after a lost reply or a crash.
func NewEnrollment(dir, joinToken string, hosts []string) (*Enrollment, error) {
	t, err := parseToken(joinToken)
	if err != nil {
		return nil, err
	}
	key, err := enrollmentKey(dir)
	if err != nil {
		return nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(enrollRequest{joinToken, hosts, csr})
	return &Enrollment{TLS: t.config(), Request: body, dir: dir}, err
}

func enrollmentKey(dir string) (crypto.PrivateKey, error) {
	key, err := readKey(keyPath(dir, NodeName))
	if errors.Is(err, fs.ErrNotExist) {
		key, err = newKey()
		if err == nil {
			err = writeKey(dir, NodeName, key)
		}
	}
	return key, err
}

// Complete stores the reply to e.Request.
func (e *Enrollment) Complete(reply []byte) error {
	list, err := parseCerts(reply)
	if err == nil {
		_, err = verifyNode(list[:1], pool(list[1:]))
	}
	if err != nil {
		return fmt.Errorf("the reply to the join token: %w", err)
	}
	if err := install(e.dir, list[1:]); err != nil {
		return err
	}
	return writeCerts(e.dir, NodeName, list[0])
}

// Grant is a certificate for the bearer of a valid join token. Reply may be sent only after the
// token is recorded as used.
type Grant struct {
	TokenID string
	Expires time.Time // of the token
	Cert    *x509.Certificate
	Reply   []byte
}

// Enroll answers an Enrollment's request with the authority in dir. The error is ErrToken if
// the request is at fault.
func Enroll(dir string, request []byte) (*Grant, error) {
	var req enrollRequest
	if json.Unmarshal(request, &req) != nil {
		return nil, ErrToken
	}
	t, err := parseToken(req.Token)
	if err != nil || time.Now().Unix() > t.Expires {
		return nil, ErrToken
	}
	a, err := loadAuthority(dir)
	if err != nil {
		return nil, err
	}
	if want, err := a.mac(t); err != nil || !hmac.Equal(want[:], t.MAC[:]) {
		return nil, ErrToken
	}
	csr, err := x509.ParseCertificateRequest(req.CSR)
	if err != nil || csr.CheckSignature() != nil {
		return nil, ErrToken
	}
	tmpl, err := nodeTemplate(req.Hosts, 0)
	if err != nil {
		return nil, ErrToken
	}
	cert, err := a.sign(tmpl, csr.PublicKey)
	if err != nil {
		return nil, err
	}
	return &Grant{t.id(), time.Unix(t.Expires, 0), cert, append(encodeCerts(cert), encodeCerts(a.trusted...)...)}, nil
}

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
