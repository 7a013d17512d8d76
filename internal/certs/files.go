package certs

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/ringcore/ringcore/internal/document"
	"github.com/ringcore/ringcore/internal/system"
)

// The files of a certificates directory, without .crt or .key.
const (
	AuthorityName = "ca"
	NodeName      = "node"
	ClientName    = "client"
	secretName    = "tls"
)

// nodeUnit is the organizational unit that marks a node's certificate.
const nodeUnit = "ringcore-node"

// IsNode reports whether c, which may be nil, is a node's certificate.
func IsNode(c *x509.Certificate) bool {
	return c != nil && slices.Contains(c.Subject.OrganizationalUnit, nodeUnit)
}

// KeyID identifies the public key of c. It survives a renewal that keeps the key.
func KeyID(c *x509.Certificate) string {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:16])
}

// Hosts are the names and addresses for which c is valid.
func Hosts(c *x509.Certificate) []string {
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// Has reports whether dir has a certificate of that name. A file that cannot be read counts.
func Has(dir, name string) bool {
	_, err := os.Lstat(certPath(dir, name))
	return !errors.Is(err, fs.ErrNotExist)
}

// pairName is name, unless dir has only the files of a Kubernetes secret.
func pairName(dir, name string) string {
	if !Has(dir, name) && Has(dir, secretName) {
		return secretName
	}
	return name
}

// HasNode reports whether dir has a file in the place of a node's certificate.
func HasNode(dir string) bool { return Has(dir, pairName(dir, NodeName)) }

func certPath(dir, name string) string { return filepath.Join(dir, name+".crt") }
func keyPath(dir, name string) string  { return filepath.Join(dir, name+".key") }

func readPEM(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if len(b) > 0 && b[0] == 0x30 && !bytes.Contains(b, []byte("-----BEGIN")) {
		return nil, fmt.Errorf("%s is DER or PKCS #12: convert it to PEM with openssl", path)
	}
	if b, err = document.Text(b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// readCerts reads at least one certificate.
func readCerts(path string) ([]*x509.Certificate, error) {
	b, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	list, err := parseCerts(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return list, nil
}

func parseCerts(b []byte) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	switch {
	case len(list) < bytes.Count(b, []byte("-----BEGIN CERTIFICATE-----")): // pem.Decode skips these
		return nil, errors.New("a certificate is cut off or damaged")
	case len(list) == 0:
		return nil, errors.New("no PEM certificate found")
	}
	return list, nil
}

// readKey reads a private key that other users of the machine cannot. A group may: that is how
// Kubernetes and systemd hand out secrets.
func readKey(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o007 != 0 && runtime.GOOS != "windows" {
		return nil, fmt.Errorf("%s is open to every user of the machine (mode %04o): chmod 600 it, or mount the secret with defaultMode 0440", path, mode)
	}
	b, err := readPEM(path)
	if bytes.Contains(b, []byte("ENCRYPTED")) {
		return nil, fmt.Errorf("%s has a passphrase: remove it with openssl pkey", path)
	}
	return b, err
}

// readPair reads a certificate, any intermediates after it, and its key.
func readPair(dir, name string) (tls.Certificate, []*x509.Certificate, error) {
	chain, err := readCerts(certPath(dir, name))
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	key, err := readKey(keyPath(dir, name))
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	pair, err := tls.X509KeyPair(encodeCerts(chain...), key)
	if err != nil {
		return pair, nil, fmt.Errorf("%s is not the key of %s: %w", keyPath(dir, name), certPath(dir, name), err)
	}
	return pair, chain, nil
}

func encodeCerts(list ...*x509.Certificate) []byte {
	var b []byte
	for _, c := range list {
		b = append(b, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return b
}

func writeCerts(dir, name string, list ...*x509.Certificate) error {
	return writeFile(certPath(dir, name), encodeCerts(list...), 0o644)
}

func writeKey(dir, name string, key crypto.Signer) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return writeFile(keyPath(dir, name), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
}

// writeFile replaces path atomically and durably.
func writeFile(path string, b []byte, mode fs.FileMode) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".new-*")
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return system.SyncDir(dir)
}

func pool(list []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range list {
		p.AddCert(c)
	}
	return p
}
