package certs

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// chainFiles are the PEM texts of a root, an intermediate, and a holder's certificate and key.
type chainFiles struct{ root, intermediate, leaf, key, expiredLeaf string }

// newChain makes a chain for a node, or else a client. change may alter the three certificates before they are signed.
func newChain(t *testing.T, name string, change func(root, intermediate, leaf *x509.Certificate)) chainFiles {
	var templates [3]*x509.Certificate
	for i, cn := range []string{"root", "intermediate", "leaf"} {
		c, err := nodeTemplate(local, 0)
		check(t, err)
		if c.Subject.CommonName, c.IsCA = cn, i < 2; c.IsCA {
			c.KeyUsage = x509.KeyUsageCertSign
		}
		if c.IsCA || name == ClientName {
			c.Subject.OrganizationalUnit = []string{"admin"}
		}
		templates[i] = c
	}
	if change != nil {
		change(templates[0], templates[1], templates[2])
	}
	var parent, holder *authority
	sign := func(c *x509.Certificate) string {
		der, err := x509.CreateCertificate(rand.Reader, c, parent.cert, holder.key.Public(), parent.key)
		check(t, err)
		return string(encodeCerts(&x509.Certificate{Raw: der}))
	}
	var texts [3]string
	for i, c := range templates {
		key, err := newKey()
		check(t, err)
		if parent, holder = holder, (&authority{cert: c, key: key}); parent == nil {
			parent = holder
		}
		texts[i] = sign(c)
	}
	dir := t.TempDir()
	check(t, writeKey(dir, name, holder.key))
	key, err := os.ReadFile(keyPath(dir, name))
	check(t, err)
	expire(templates[2])
	return chainFiles{texts[0], texts[1], texts[2], string(key), sign(templates[2])}
}

func expire(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }

// load reads the files as a node or a client does, and checks that it would present the leaf.
func load(t *testing.T, name, ca, crt, key string) error {
	dir := t.TempDir()
	for path, text := range map[string]string{certPath(dir, AuthorityName): ca, certPath(dir, name): crt, keyPath(dir, name): key} {
		check(t, os.WriteFile(path, []byte(text), 0o600))
	}
	cfg, err := ClientConfig(dir)
	if name == NodeName {
		var n *Node
		if n, err = Load(dir, "localhost"); err == nil {
			cfg = n.Dial()
		}
	}
	if err != nil {
		return err
	}
	pair, err := cfg.GetClientCertificate(nil)
	check(t, err)
	if pair.Leaf.Subject.CommonName != "leaf" || !bytes.Equal(pair.Certificate[0], pair.Leaf.Raw) || len(pair.Certificate) < 2 {
		t.Errorf("it presents %s, and %d certificates in all", pair.Leaf.Subject, len(pair.Certificate))
	}
	if e := ClientExpiry(dir, time.Now()); name == ClientName && !e.At.Equal(pair.Leaf.NotAfter) {
		t.Errorf("it expires at %s, not %s", pair.Leaf.NotAfter, e.At)
	}
	return nil
}

func TestChainsInAnyOrderAndSpelling(t *testing.T) {
	testenv.Long(t)
	spellings := map[string]func(string) string{
		"as written":       func(s string) string { return s },
		"no last newline":  strings.TrimSpace,
		"BOM":              func(s string) string { return "\ufeff" + s },
		"CRLF":             strings.NewReplacer("\n", "\r\n").Replace,
		"CR":               strings.NewReplacer("\n", "\r").Replace,
		"indented":         func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
		"no-break spaces":  strings.NewReplacer("\n", "\u00a0\n").Replace,
		"one line":         strings.NewReplacer("\n", " ").Replace,
		"escaped newlines": strings.NewReplacer("\n", `\n`).Replace,
		"Latin-1 comment":  func(s string) string { return "friendlyName: caf\xe9\n" + s },
	}
	for _, name := range []string{NodeName, ClientName} {
		c := newChain(t, name, func(_, _, leaf *x509.Certificate) { leaf.NotAfter = time.Now().Add(time.Hour) })
		for how, spell := range spellings {
			t.Run(name+"/"+how, func(t *testing.T) {
				r, i, l, k, old := spell(c.root), spell(c.intermediate), spell(c.leaf), spell(c.key), spell(c.expiredLeaf)
				for n, crt := range []string{l + i, i + l, r + i + l, i + r + l, l + r + i, k + i + l + l, old + l + i} {
					if err := load(t, name, r+r, crt, l+k); err != nil {
						t.Errorf("order %d: %v", n, err)
					}
				}
			})
		}
	}
}

func TestUnusableChainsNameTheirCause(t *testing.T) {
	for _, name := range []string{NodeName, ClientName} {
		refused := func(ca, crt, key string, want ...string) {
			t.Helper()
			said := fmt.Sprint(load(t, name, ca, crt, key))
			for _, part := range want {
				if !strings.Contains(said, part) {
					t.Errorf("%s: %s; want %q", name, said, part)
				}
			}
		}
		changed := func(change func(root, intermediate, leaf *x509.Certificate), want ...string) {
			t.Helper()
			c := newChain(t, name, change)
			refused(c.root, c.intermediate+c.leaf, c.key, want...)
		}
		changed(func(_, _, l *x509.Certificate) { expire(l) }, `"leaf" has expired`, "ringcore certs "+name)
		changed(func(_, _, l *x509.Certificate) { l.NotBefore = time.Now().Add(time.Hour) }, `"leaf" is not valid yet`, "clock")
		changed(func(_, i, _ *x509.Certificate) { expire(i) }, `authority "intermediate" has expired`)
		changed(func(r, _, _ *x509.Certificate) { expire(r) }, `authority "root" has expired`, "certs rotate")
		changed(func(_, i, _ *x509.Certificate) { i.IsCA = false }, "cannot sign")

		c := newChain(t, name, nil)
		chain := c.leaf + c.intermediate
		refused(c.root, c.leaf, c.key, "lack its intermediates")
		refused(c.root, c.intermediate, c.key, "is not the key of")
		refused(c.root, c.key, c.key, name+".crt", "no PEM certificate", "PRIVATE KEY")
		refused(c.root, chain, c.leaf, name+".key", "no PEM private key", "CERTIFICATE")
		refused(c.root, chain, c.key[:100], name+".key", "truncated")
		refused(c.root, c.leaf[:100]+c.intermediate, c.key, name+".crt", "truncated")
		refused(c.root, c.leaf[:100]+"!"+c.leaf[101:], c.key, name+".crt", "damaged")
		refused(base64.StdEncoding.EncodeToString([]byte(c.root)), chain, c.key, "ca.crt", "base64 -d")
		refused("#"+c.root, chain, c.key, "ca.crt", "no PEM certificate")
		refused("\xff\xfe-\x00", chain, c.key, "ca.crt", "UTF-16")
	}
}
