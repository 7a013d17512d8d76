package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var local = []string{"localhost"}

func newDir(t testing.TB) string {
	dir := filepath.Join(t.TempDir(), "certs")
	check(t, Init(dir))
	check(t, IssueNode(dir, dir, local, 0))
	return dir
}

func shell(t *testing.T, dir, script string) {
	t.Helper()
	if _, err := exec.LookPath("openssl"); err != nil && strings.Contains(script, "openssl") {
		t.Skip(err)
	}
	cmd := exec.Command("sh", "-ec", "umask 077\n"+script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestFilesAreReadOrRefusedWithTheCause(t *testing.T) {
	testenv.Long(t)
	const sign = `
		openssl req -new -key node.key -subj /OU=ringcore-node | openssl x509 -req -CA ca.crt -CAkey ca.key -set_serial 1 -extfile ext -out node.crt`
	for name, c := range map[string]struct{ script, want string }{
		"as issued":      {"openssl verify -x509_strict -CAfile ca.crt node.crt client.crt", ""},
		"BOM and CRLF":   {`for f in *; do { printf '\357\273\277'; awk '{printf "%s\r\n", $0}' $f; } >x; mv x $f; done`, ""},
		"with text":      {"openssl x509 -in node.crt -text >x; mv x node.crt", ""},
		"group may read": {"chmod 440 node.key", ""},
		"RSA":            {"openssl genrsa -out node.key 2048; echo subjectAltName=IP:127.0.0.1 >ext" + sign, ""},
		"EC parameters":  {"openssl ecparam -genkey -name prime256v1 >node.key; echo subjectAltName=IP:127.0.0.1 >ext" + sign, ""},
		"other host":     {"echo subjectAltName=DNS:db1 >ext" + sign, "is for [db1], not for 127.0.0.1"},
		"server only":    {"(echo subjectAltName=IP:127.0.0.1; echo extendedKeyUsage=serverAuth) >ext" + sign, "clientAuth"},
		"DER":            {"openssl x509 -in node.crt -outform der >x; mv x node.crt", "convert it to PEM"},
		"passphrase":     {"openssl pkey -in node.key -aes128 -passout pass:abcd >x; mv x node.key", "passphrase"},
		"all may read":   {"chmod 644 node.key", "chmod 600"},
		"half a bundle":  {"head -n 3 ca.crt >x; cat x >>ca.crt", "truncated"},
		"empty":          {": >node.crt", "no PEM certificate"},
		"wrong key":      {"cp client.key node.key", "is not the key of"},
		"a client's":     {"cp client.key node.key; cp client.crt node.crt", "not a node's"},
		"no authority":   {"rm ca.crt", "certs init"},
		"no certificate": {"rm node.crt", "certs node"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := newDir(t)
			shell(t, dir, c.script)
			if _, err := Load(dir, "127.0.0.1"); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestKeysArePrivateAndAuthoritiesAreKept(t *testing.T) {
	dir := newDir(t)
	for name, want := range map[string]os.FileMode{".": 0o700, "ca.key": 0o600, "node.key": 0o600, "client.key": 0o600} {
		info, err := os.Stat(filepath.Join(dir, name))
		if check(t, err); info.Mode().Perm() != want {
			t.Errorf("%s has mode %v", name, info.Mode())
		}
	}
	if err := Init(dir); !errors.Is(err, ErrExists) {
		t.Errorf("second Init: %v", err)
	}
	if IssueNode(newDir(t), dir, local, 0) == nil {
		t.Error("another authority has overwritten ca.crt")
	}
	if check(t, Rotate(dir)); Retire(dir) == nil {
		t.Error("the authority of node.crt was retired")
	}
}

// Kubernetes updates a mounted secret by swapping the link ..data.
func TestReloadOfAKubernetesSecret(t *testing.T) {
	ca, dir := newDir(t), t.TempDir()
	publish := func(version string) {
		check(t, IssueNode(ca, filepath.Join(dir, version), local, 0))
		shell(t, dir, "ln -sfn "+version+" ..data; ln -sf ..data/ca.crt; ln -sf ..data/node.crt tls.crt; ln -sf ..data/node.key tls.key")
	}
	publish("v1")
	n, err := Load(dir)
	check(t, err)
	first := n.Leaf()
	if changed, err := n.Reload(); changed || err != nil {
		t.Errorf("same files: %t, %v", changed, err)
	}
	shell(t, dir, ": >tls.key")
	if n.Reload(); n.Err() == nil || n.Leaf() != first {
		t.Error("half an update was taken, or not reported")
	}
	publish("v2")
	if changed, _ := n.Reload(); !changed || n.Err() != nil || n.Leaf().Equal(first) {
		t.Errorf("new files not taken: %v", n.Err())
	}
	for days, soon := range map[int]bool{330: false, 340: true} {
		if e := n.Expiries(time.Now().AddDate(0, 0, days)); e[0].Soon != soon || e[0].File != "tls.crt" || e[1].Soon {
			t.Errorf("after %d days: %v", days, e)
		}
	}
}

func TestJoinToken(t *testing.T) {
	ca, other, dir := newDir(t), newDir(t), t.TempDir()
	enroll := func(ca, text string) (*Enrollment, *Grant, error) {
		e, err := NewEnrollment(dir, text, local)
		check(t, err)
		g, err := Enroll(ca, e.Request)
		return e, g, err
	}
	expired, _ := NewToken(ca, -time.Minute)
	foreign, _ := NewToken(other, time.Hour)
	longer, _ := parseToken(expired)
	longer.Expires += 3600
	for _, text := range []string{expired, foreign, tokenPrefix + base64.RawURLEncoding.EncodeToString(longer.bytes())} {
		if _, _, err := enroll(ca, text); !errors.Is(err, ErrToken) {
			t.Errorf("a bad token: %v", err)
		}
	}
	text, _ := NewToken(ca, time.Hour)
	e, g, err := enroll(ca, text+"\r\n")
	check(t, err)
	check(t, e.Complete(g.Reply))
	own, err := Load(dir, "::1")
	check(t, err)
	chain := own.current.Load().chain
	check(t, e.TLS.VerifyConnection(tls.ConnectionState{PeerCertificates: chain}))
	for _, path := range []string{certPath(other, NodeName), certPath(ca, ClientName)} {
		leaf, _ := readCerts(path)
		if e.TLS.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf[0], chain[1]}}) == nil {
			t.Errorf("the token would be sent to %s", path)
		}
	}
}

func FuzzEnroll(f *testing.F) {
	ca := newDir(f)
	text, _ := NewToken(ca, time.Hour)
	issued, _ := parseToken(text)
	e, err := NewEnrollment(f.TempDir(), text, local)
	check(f, err)
	f.Add(bytes.ReplaceAll(e.Request, []byte(text), []byte("$T"))) // each fuzzing process has its own authority
	f.Add(e.Request)
	f.Fuzz(func(t *testing.T, request []byte) {
		g, err := Enroll(ca, bytes.ReplaceAll(request, []byte("$T"), []byte(text)))
		if err == nil && (g.TokenID != issued.id() || g.Cert.IsCA || !IsNode(g.Cert)) {
			t.Errorf("token %s got %v", g.TokenID, g.Cert.Subject)
		}
	})
}
