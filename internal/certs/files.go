package certs

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/platform/system"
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

// readFile parses the file at path.
func readFile[T any](path string, parse func([]byte) (T, error)) (v T, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return v, err
	}
	if v, err = parse(b); err != nil {
		return v, fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

// readCerts reads at least one certificate.
func readCerts(path string) ([]*x509.Certificate, error) { return readFile(path, parseCerts) }

// ReadPool reads a file of authorities.
func ReadPool(path string) (*x509.CertPool, error) {
	list, err := readCerts(path)
	return pool(list), err
}

// readKey reads a private key that other users of the machine cannot. A group may: that is how
// Kubernetes and systemd hand out secrets.
func readKey(path string) (crypto.Signer, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o007 != 0 && runtime.GOOS != "windows" {
		return nil, fmt.Errorf("%s is open to every user of the machine (mode %04o): chmod 600 it, or mount the secret with defaultMode 0440", path, mode)
	}
	return readFile(path, parseKey)
}

// readPair reads the key of name in dir, its certificate and any intermediates. The chain begins with the certificate.
func readPair(dir, name string) (tls.Certificate, []*x509.Certificate, error) {
	return readPairWith(certPath(dir, name), keyPath(dir, name), readKey)
}

// ReadPair reads a certificate and its key that are not the cluster's, so the key file may have any mode.
func ReadPair(certFile, keyFile string) (tls.Certificate, error) {
	pair, _, err := readPairWith(certFile, keyFile, func(path string) (crypto.Signer, error) { return readFile(path, parseKey) })
	return pair, err
}

func readPairWith(certFile, keyFile string, read func(string) (crypto.Signer, error)) (pair tls.Certificate, chain []*x509.Certificate, err error) {
	list, err := readCerts(certFile)
	if err != nil {
		return pair, nil, err
	}
	key, err := read(keyFile)
	if err != nil {
		return pair, nil, err
	}
	pair = tls.Certificate{PrivateKey: key, Leaf: certOf(key, list)}
	if pair.Leaf == nil {
		return pair, nil, fmt.Errorf("%s is not the key of any certificate in %s", keyFile, certFile)
	}
	chain = slices.Insert(slices.DeleteFunc(list, func(c *x509.Certificate) bool { return certifies(c, key) }), 0, pair.Leaf)
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return pair, chain, nil
}

// certOf returns the certificate of key in list, nil if there is none. Of several, as after a renewal
// that was appended, it prefers one that is valid now.
func certOf(key crypto.Signer, list []*x509.Certificate) (found *x509.Certificate) {
	now := time.Now()
	for _, c := range list {
		if certifies(c, key) && (found == nil || !now.Before(c.NotBefore) && (now.Before(found.NotBefore) || c.NotAfter.After(found.NotAfter))) {
			found = c
		}
	}
	return found
}

func certifies(c *x509.Certificate, key crypto.Signer) bool {
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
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
	if err := system.Install(f, path, errors.Join(err, f.Chmod(mode))); err != nil {
		return err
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

// pemBlock matches a block wherever its lines are broken, and one that lacks its end. encoding/pem
// silently skips both, as it does with files that were joined without a newline or with their byte
// order marks, indented, or passed through an environment variable.
var pemBlock = regexp.MustCompile(`(#[ \t]*)?-----BEGIN ([^-]+)-----([^-]*)(-----END [^-]+-----)?`)

var escapedNewlines = strings.NewReplacer(`\r`, "", `\n`, "")

// decodePEM returns the content of the blocks whose type is wanted, at least one. what names them in errors.
func decodePEM(text []byte, what string, wanted func(blockType string) bool) ([][]byte, error) {
	var blocks [][]byte
	var other string
	for _, m := range pemBlock.FindAllStringSubmatch(string(text), -1) {
		comment := m[1]
		blockType := m[2]
		body := m[3]
		end := m[4]
		if comment != "" {
			continue
		}
		if !wanted(blockType) {
			other = blockType
			continue
		}
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(escapedNewlines.Replace(body)), ""))
		if err != nil || end == "" {
			return nil, fmt.Errorf("%s %d is truncated or damaged", what, len(blocks)+1)
		}
		blocks = append(blocks, der)
	}
	if len(blocks) == 0 {
		return nil, noPEMError(text, what, other)
	}
	return blocks, nil
}

// noPEMError says what text is instead. other is the type of a block that it has, if any.
func noPEMError(text []byte, what, other string) error {
	switch {
	case other != "":
		return fmt.Errorf("no PEM %s found, only a block of type %s", what, other)
	case bytes.HasPrefix(text, []byte{0x30}):
		return errors.New("it is DER or PKCS #12: convert it to PEM with openssl")
	case bytes.HasPrefix(text, []byte("LS0tLS1CRUdJTi")):
		return errors.New("it is encoded once more, as in a Kubernetes secret: decode it with base64 -d")
	}
	if _, err := document.Text(text); err != nil {
		return err
	}
	return fmt.Errorf("no PEM %s found", what)
}

// parseCerts returns the certificates in text, at least one.
func parseCerts(text []byte) ([]*x509.Certificate, error) {
	blocks, err := decodePEM(text, "certificate", func(t string) bool { return t == "CERTIFICATE" })
	if err != nil {
		return nil, err
	}
	list := make([]*x509.Certificate, len(blocks))
	for i, der := range blocks {
		if list[i], err = x509.ParseCertificate(der); err != nil {
			return nil, fmt.Errorf("certificate %d: %w", i+1, err)
		}
	}
	return list, nil
}

// parseKey returns the first private key in text.
func parseKey(text []byte) (crypto.Signer, error) {
	if bytes.Contains(text, []byte("ENCRYPTED")) {
		return nil, errors.New("it has a passphrase: remove it with openssl pkey")
	}
	blocks, err := decodePEM(text, "private key", func(t string) bool { return strings.HasSuffix(t, "PRIVATE KEY") })
	if err != nil {
		return nil, err
	}
	if key, err := x509.ParsePKCS1PrivateKey(blocks[0]); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(blocks[0]); err == nil {
		return key, nil
	}
	key, _ := x509.ParsePKCS8PrivateKey(blocks[0]) // its errors are about ASN.1 tags
	if signer, ok := key.(crypto.Signer); ok {
		return signer, nil
	}
	return nil, errors.New("the private key is damaged, or is no RSA, ECDSA or Ed25519 key in PKCS #8, PKCS #1 or SEC 1 form")
}
