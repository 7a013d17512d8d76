package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// sessionsKept bounds the peers with which a node can resume a TLS session.
const sessionsKept = 1024

// Node is a node's certificates as they were last read. Its methods may be called from any
// goroutine, Reload from one at a time.
type Node struct {
	dir     string
	hosts   []string
	current atomic.Pointer[loaded]
	failure atomic.Pointer[error] // of the last Reload
}

// loaded is one version of the files. Each has its own session tickets and cache, so no
// session outlives the certificates that it was made with.
type loaded struct {
	name           string
	chain, trusted []*x509.Certificate // chain goes from the node to its authority
	server, dial   *tls.Config
	http           *tls.Config // server, with the protocols of HTTP
}

// Load reads the certificates of a node from dir. They must be valid now, and for hosts.
func Load(dir string, hosts ...string) (*Node, error) {
	n := &Node{dir: dir, hosts: hosts}
	if _, err := n.Reload(); err != nil {
		return nil, err
	}
	return n, nil
}

// Reload reads the files again. If they are unfit, as in the middle of an update, the
// certificates in use stay.
func (n *Node) Reload() (changed bool, err error) {
	next, err := n.read()
	n.failure.Store(new(err))
	if err != nil {
		return false, err
	}
	same := func(a, b []*x509.Certificate) bool { return slices.EqualFunc(a, b, (*x509.Certificate).Equal) }
	if old := n.current.Load(); old != nil && same(old.chain, next.chain) && same(old.trusted, next.trusted) {
		return false, nil
	}
	n.current.Store(next)
	return true, nil
}

// Err says why the last Reload did not take the files; nil if it did.
func (n *Node) Err() error { return *n.failure.Load() }

// Leaf is the node's own certificate.
func (n *Node) Leaf() *x509.Certificate { return n.current.Load().chain[0] }

// Server is the configuration for the next accepted connection. A caller's certificate is
// optional, and verified if it is there.
func (n *Node) Server() *tls.Config { return n.current.Load().server }

// HTTPServer is Server for the HTTP port, where callers may choose HTTP/2.
func (n *Node) HTTPServer() *tls.Config { return n.current.Load().http }

// Dial is the configuration for the next connection to a node. It accepts any node of the
// authority: the caller checks the certificate against the ring.
func (n *Node) Dial() *tls.Config { return n.current.Load().dial }

func (n *Node) read() (*loaded, error) {
	trusted, err := readAuthorities(n.dir)
	if err != nil {
		return nil, err
	}
	if !HasNode(n.dir) {
		return nil, fmt.Errorf("%s has no node.crt: make one (ringcore certs node --certs-dir %[1]s HOST), or start with --join-token", n.dir)
	}
	name := pairName(n.dir, NodeName)
	roots := pool(trusted)
	pair, chain, err := readPair(n.dir, name)
	if err != nil {
		return nil, err
	}
	if chain, err = n.check(chain, roots); err != nil {
		return nil, fmt.Errorf("%s: %w; %s", certPath(n.dir, name), err, renewal(NodeName, err))
	}
	pair.Certificate = nil
	for _, c := range chain { // with the authority, of which a join token has only the hash
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	l := &loaded{name: name, chain: chain, trusted: trusted, server: baseConfig(), dial: AnyHost(clientConfig(roots))}
	// Presented even to a server that asks for another authority: its alert then names the cause.
	l.dial.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	l.server.Certificates = []tls.Certificate{pair}
	l.server.ClientAuth = tls.VerifyClientCertIfGiven
	l.server.ClientCAs = roots
	l.http = l.server.Clone()
	l.http.NextProtos = []string{"h2", "http/1.1", "http/1.0"}
	return l, nil
}

// check makes the checks that other nodes will make, and returns the chain up to the authority.
func (n *Node) check(chain []*x509.Certificate, roots *x509.CertPool) ([]*x509.Certificate, error) {
	if _, err := verifyNode(chain, roots); err != nil {
		return nil, err
	}
	for _, host := range n.hosts {
		if err := Covers(chain[0], host); err != nil {
			return nil, fmt.Errorf("%w, by which others reach this node (--advertise)", err)
		}
	}
	return verify(chain, roots, x509.ExtKeyUsageClientAuth)
}

// Covers returns an error unless c is valid for host.
func Covers(c *x509.Certificate, host string) error {
	if c.VerifyHostname(host) != nil {
		return fmt.Errorf("the certificate is for [%s], not for %s", strings.Join(Hosts(c), " "), host)
	}
	return nil
}

func verifyNode(chain []*x509.Certificate, roots *x509.CertPool) ([]*x509.Certificate, error) {
	if len(chain) == 0 || !IsNode(chain[0]) {
		return nil, errors.New("the certificate is not a node's: its subject lacks OU=" + nodeUnit)
	}
	return verify(chain, roots, x509.ExtKeyUsageServerAuth)
}

// verify returns the chain from chain[0] up to one of roots.
func verify(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) ([]*x509.Certificate, error) {
	chains, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: pool(chain[1:]), KeyUsages: []x509.ExtKeyUsage{usage}})
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	switch e, invalid := errors.AsType[x509.CertificateInvalidError](err); {
	case unknown && !strings.Contains(err.Error(), "possibly because"): // else the issuer is there, and err says what is wrong with it
		return nil, fmt.Errorf("the certificate is not signed by an authority in ca.crt, but by %q: it may be of another cluster, or lack its intermediates", chain[0].Issuer.CommonName)
	case invalid && e.Reason == x509.Expired:
		return nil, &validityError{e, e.Cert != chain[0]}
	case invalid && e.Reason == x509.IncompatibleUsage:
		return nil, errors.New("the certificate lacks an extended key usage: clients need clientAuth, nodes serverAuth too")
	case err != nil:
		return nil, err
	}
	return chains[0], nil
}

// Expiry is when the certificate in a file ends.
type Expiry struct {
	File string
	At   time.Time
	Soon bool // it is time to renew it
}

// Expiries returns when the node's certificate expires, and the authority that signed it. Soon is within 30 days and within
// the last quarter of the lifetime: automatic issuers renew before that.
func (n *Node) Expiries(now time.Time) []Expiry {
	l := n.current.Load()
	signers := l.chain[min(1, len(l.chain)-1):]
	first := slices.MinFunc(signers, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return []Expiry{expiry(l.name, l.chain[0], now), expiry(AuthorityName, first, now)}
}

func expiry(name string, c *x509.Certificate, now time.Time) Expiry {
	notice := min(30*24*time.Hour, c.NotAfter.Sub(c.NotBefore)/4)
	return Expiry{name + ".crt", c.NotAfter, c.NotAfter.Sub(now) < notice}
}

// validityError reports a certificate of a chain that has expired, or is not valid yet. It leaves
// out the current time, so that a repeated warning is logged once.
type validityError struct {
	x509.CertificateInvalidError
	authority bool // it is not the holder's own
}

func (e *validityError) early() bool { return time.Now().Before(e.Cert.NotBefore) }

func (e *validityError) Error() string {
	whose, what := "", "has expired"
	if e.authority {
		whose = "the authority "
	}
	if e.early() {
		what = "is not valid yet"
	}
	return fmt.Sprintf("the certificate of %s%q %s, or this machine's clock is wrong: it is valid from %s to %s",
		whose, e.Cert.Subject.CommonName, what, e.Cert.NotBefore.Format(time.RFC3339), e.Cert.NotAfter.Format(time.RFC3339))
}

func (e *validityError) Unwrap() error { return e.CertificateInvalidError }

// renewal says how to replace the certificate of name, which has failed with err.
func renewal(name string, err error) string {
	switch e, ok := errors.AsType[*validityError](err); {
	case ok && e.early():
		return "wait until then, or correct the clock of this machine or of the issuer"
	case ok && e.authority:
		return "get a new chain from its issuer, or run ringcore certs rotate and then ringcore certs " + name
	}
	return "make a new one with ringcore certs " + name
}

// Advice says what to do if a node's certificate has failed verification with err; "" if the
// cause lies with the caller's ca.crt or with the host that it has dialled.
func Advice(err error) string {
	e, ok := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case ok && e.Reason == x509.Expired && time.Now().Before(e.Cert.NotBefore):
		return "compare this machine's clock with that of the certificate's issuer"
	case ok && e.Reason == x509.Expired && e.Cert.IsCA:
		return "renew the authority (ringcore certs rotate), and then all certificates"
	case ok && e.Reason == x509.Expired:
		return "renew that node's certificate with ringcore certs node; a running node takes it within a second"
	}
	return ""
}

// IsExpiredAlert reports whether err is a peer's refusal of a certificate that by its clock has
// expired, or is not valid yet. crypto/tls does not export the alerts that it receives.
func IsExpiredAlert(err error) bool {
	return err != nil && strings.Contains(err.Error(), "remote error: tls: expired certificate")
}

// ClientConfig trusts the authorities in dir, and presents its client certificate if it has one.
// That is read again for each full handshake, so it can be renewed.
func ClientConfig(dir string) (*tls.Config, error) {
	cfg, err := AnonymousConfig(dir)
	name := pairName(dir, ClientName)
	if err != nil || !Has(dir, name) {
		return cfg, err
	}
	pair, chain, err := readPair(dir, name)
	if err != nil {
		return nil, err
	}
	if IsNode(chain[0]) { // a node's secret: it gives a client no rights
		return cfg, nil
	}
	if _, err := verify(chain, cfg.RootCAs, x509.ExtKeyUsageClientAuth); err != nil {
		return nil, fmt.Errorf("%s: %w; %s", certPath(dir, name), err, renewal(ClientName, err))
	}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if renewed, _, err := readPair(dir, name); err == nil {
			return &renewed, nil
		}
		return &pair, nil // the files are being replaced
	}
	return cfg, nil
}

// ClientExpiry returns when the client certificate in dir expires; zero if there is none.
func ClientExpiry(dir string, now time.Time) Expiry {
	name := pairName(dir, ClientName)
	_, chain, err := readPair(dir, name)
	if err != nil || IsNode(chain[0]) {
		return Expiry{}
	}
	return expiry(name, chain[0], now)
}

// AnonymousConfig trusts the authorities in dir and presents no certificate.
func AnonymousConfig(dir string) (*tls.Config, error) {
	trusted, err := readAuthorities(dir)
	if err != nil {
		return nil, err
	}
	return clientConfig(pool(trusted)), nil
}

// AnyHost is cfg accepting any node of its authorities, whatever host was dialled.
func AnyHost(cfg *tls.Config) *tls.Config {
	cfg = cfg.Clone()
	cfg.InsecureSkipVerify = true // replaced by VerifyConnection, which also runs for resumed sessions
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		if _, err := verifyNode(s.PeerCertificates, cfg.RootCAs); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return nil
	}
	return cfg
}

func clientConfig(roots *x509.CertPool) *tls.Config {
	cfg := baseConfig()
	cfg.RootCAs = roots
	cfg.ClientSessionCache = tls.NewLRUClientSessionCache(sessionsKept)
	return cfg
}

func baseConfig() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, DynamicRecordSizingDisabled: true}
}
