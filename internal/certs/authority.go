package certs

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Lifetime is how long a node's or a client's certificate is valid by default.
const Lifetime = 365 * 24 * time.Hour

const (
	authorityLifetime = 10 * Lifetime
	maxHosts          = 64

	// Certificates are backdated for clocks that are behind. A client's only a little:
	// removing a user ends the certificates that began before.
	backdate       = time.Hour
	clientBackdate = time.Minute
)

// ErrExists reports that Init would overwrite an authority.
var ErrExists = errors.New("has a certificate authority already")

// authority signs certificates.
type authority struct {
	cert    *x509.Certificate
	key     crypto.Signer
	trusted []*x509.Certificate // all of ca.crt
}

// Init makes an authority in dir, and client.crt for the user admin.
func Init(dir string) error {
	if _, err := os.Lstat(keyPath(dir, AuthorityName)); err == nil || Has(dir, AuthorityName) {
		return fmt.Errorf("%s %w", dir, ErrExists)
	}
	if err := newAuthority(dir, nil); err != nil {
		return err
	}
	return IssueClient(dir, dir, "admin", "admin", 0)
}

// Rotate makes a new authority that signs from now on. The old ones stay trusted until Retire.
func Rotate(dir string) error {
	old, err := readAuthorities(dir)
	if err != nil {
		return err
	}
	return newAuthority(dir, old)
}

// Retire removes from ca.crt every authority but the one that signs. It refuses while the
// directory's own certificates need one of them.
func Retire(dir string) error {
	a, err := loadAuthority(dir)
	if err != nil {
		return err
	}
	signed := func(c *x509.Certificate) bool { return !c.Equal(a.cert) && c.CheckSignatureFrom(a.cert) == nil }
	for _, name := range []string{NodeName, ClientName} {
		if chain, err := readCerts(certPath(dir, name)); err == nil && !slices.ContainsFunc(chain, signed) {
			return fmt.Errorf("%s is signed by an old authority: replace it first (ringcore certs %s)", certPath(dir, name), name)
		}
	}
	return writeCerts(dir, AuthorityName, a.cert)
}

func newAuthority(dir string, old []*x509.Certificate) error {
	key, err := newKey()
	if err != nil {
		return err
	}
	t := template(pkix.Name{CommonName: "Ringcore CA " + rand.Text()[:8]}, backdate, authorityLifetime)
	t.IsCA = true
	t.MaxPathLenZero = true
	t.KeyUsage = x509.KeyUsageCertSign
	cert, err := (&authority{cert: t, key: key}).sign(t, key.Public())
	if err != nil {
		return err
	}
	// The bundle first: after a crash in between, the old key still has its certificate there.
	if err := writeCerts(dir, AuthorityName, slices.Insert(old, 0, cert)...); err != nil {
		return err
	}
	return writeKey(dir, AuthorityName, key)
}

func readAuthorities(dir string) ([]*x509.Certificate, error) {
	list, err := readCerts(certPath(dir, AuthorityName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: copy the cluster's ca.crt there, or for a new cluster run: ringcore certs init --certs-dir %s", err, dir)
	}
	return list, err
}

func loadAuthority(dir string) (*authority, error) {
	trusted, err := readAuthorities(dir)
	if err != nil {
		return nil, err
	}
	key, err := readKey(keyPath(dir, AuthorityName))
	if err != nil {
		return nil, fmt.Errorf("signing needs the authority's key: %w", err)
	}
	if c := certOf(key, trusted); c != nil {
		return &authority{c, key, trusted}, nil
	}
	return nil, fmt.Errorf("%s is not the key of any certificate in %s", keyPath(dir, AuthorityName), certPath(dir, AuthorityName))
}

// IssueNode has the authority in dir sign a node's certificate for hosts, and writes node.crt,
// node.key and ca.crt to out. A lifetime of 0 is Lifetime.
func IssueNode(dir, out string, hosts []string, lifetime time.Duration) error {
	t, err := nodeTemplate(hosts, lifetime)
	if err != nil {
		return err
	}
	return issue(dir, out, NodeName, t)
}

// IssueClient is IssueNode for a user's client.crt and client.key. With an empty out they go
// to dir, as client.USER.crt and client.USER.key. The caller checks user and role.
func IssueClient(dir, out, user, role string, lifetime time.Duration) error {
	t := template(pkix.Name{CommonName: user, OrganizationalUnit: []string{role}}, clientBackdate, lifetime)
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if out == "" {
		return issue(dir, dir, ClientName+"."+user, t)
	}
	return issue(dir, out, ClientName, t)
}

func issue(dir, out, name string, t *x509.Certificate) error {
	a, err := loadAuthority(dir)
	if err != nil {
		return err
	}
	key, err := newKey()
	if err != nil {
		return err
	}
	cert, err := a.sign(t, key.Public())
	if err != nil {
		return err
	}
	if err := install(out, a.trusted); err != nil {
		return err
	}
	if err := writeKey(out, name, key); err != nil {
		return err
	}
	return writeCerts(out, name, cert)
}

// install writes trusted as the ca.crt of dir, unless that is another cluster's.
func install(dir string, trusted []*x509.Certificate) error {
	old, err := readAuthorities(dir)
	shared := func(c *x509.Certificate) bool { return slices.ContainsFunc(trusted, c.Equal) }
	if err == nil && !slices.ContainsFunc(old, shared) {
		return fmt.Errorf("%s is of another authority: move it aside, or choose another directory", certPath(dir, AuthorityName))
	}
	return writeCerts(dir, AuthorityName, trusted...)
}

// CheckHosts reports what keeps hosts from being those of a node's certificate.
func CheckHosts(hosts []string) error {
	if len(hosts) == 0 || len(hosts) > maxHosts {
		return fmt.Errorf("a node's certificate names 1 to %d hosts, not %d", maxHosts, len(hosts))
	}
	for _, host := range hosts {
		if err := wire.CheckHost(strings.TrimPrefix(host, "*.")); err != nil {
			return err
		}
	}
	return nil
}

func nodeTemplate(hosts []string, lifetime time.Duration) (*x509.Certificate, error) {
	if err := CheckHosts(hosts); err != nil {
		return nil, err
	}
	t := template(pkix.Name{CommonName: "node", OrganizationalUnit: []string{nodeUnit}}, backdate, lifetime)
	t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	local := []string{"localhost", "127.0.0.1", "::1"} // people use them interchangeably
	if slices.ContainsFunc(hosts, func(h string) bool { return slices.Contains(local, h) }) {
		hosts = slices.Concat(hosts, local)
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, strings.TrimSuffix(host, "."))
		}
	}
	return t, nil
}

func template(subject pkix.Name, back, lifetime time.Duration) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{
		Subject: subject, NotBefore: now.Add(-back), NotAfter: now.Add(cmp.Or(lifetime, Lifetime)),
		KeyUsage: x509.KeyUsageDigitalSignature, BasicConstraintsValid: true,
	}
}

func (a *authority) sign(t *x509.Certificate, key crypto.PublicKey) (*x509.Certificate, error) {
	if time.Now().After(a.cert.NotAfter) {
		return nil, errors.New("the authority has expired: make a new one with ringcore certs rotate")
	}
	if t.NotAfter.After(a.cert.NotAfter) {
		t.NotAfter = a.cert.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, t, a.cert, key, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign a certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// newKey is a P-256 key: browsers do not take Ed25519.
func newKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }
