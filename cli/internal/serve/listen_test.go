package serve

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newPair makes an authority and a certificate in dir.
func newPair(t *testing.T, dir string) Listen {
	noError(t, certs.Init(dir))
	noError(t, certs.IssueNode(dir, dir, []string{"127.0.0.1"}, 0))
	return Listen{Cert: filepath.Join(dir, "node.crt"), Key: filepath.Join(dir, "node.key")}
}

func TestEndUsersGetHTTP2(t *testing.T) {
	testenv.Long(t)
	whoami := typed.Query[struct{}, string]{Service: "app", Name: "whoami", Public: true}
	service := typed.Service("app", whoami.By(func(tx *ringcore.Tx, _ struct{}) (string, error) {
		return fmt.Sprintf("%s at %s", tx.Caller(), tx.Key()), nil
	}))
	program := base.Program{
		Authenticate: func(*http.Request) (string, error) { return "ann", nil },
		Handler:      func(*ringcore.Node) http.Handler { return http.NotFoundHandler() },
	}
	dir := t.TempDir()
	for scheme, listen := range map[string]Listen{"http": {}, "https": newPair(t, dir)} {
		node := Node{Listen: listen, Config: ringcore.Config{
			Dir: t.TempDir(), Name: "n1", Addr: "127.0.0.1:0", HTTPAddr: "off", Partitions: 8, OneMachine: true,
			Services: []ringcore.Service{service}, WithoutKV: true, Logger: slog.New(slog.DiscardHandler),
		}}
		trust, err := certs.AnonymousConfig(dir)
		noError(t, err)
		transport := &http.Transport{TLSClientConfig: trust, Protocols: new(http.Protocols)}
		transport.Protocols.SetHTTP2(true)
		transport.Protocols.SetUnencryptedHTTP2(true)
		ctx, stop := context.WithCancel(t.Context())
		a := &app{&base.App{Program: program}}
		_, err = a.serve(ctx, node, func(r ready) {
			defer transport.CloseIdleConnections()
			defer stop()
			for path, want := range map[string]string{"/v1/services/app/whoami/a//b": `"ann at a//b"`, "/v1/ring": "404 page not found"} {
				res, err := (&http.Client{Transport: transport}).Get(scheme + "://" + r.listen + path)
				noError(t, err)
				got, _ := io.ReadAll(res.Body)
				noError(t, res.Body.Close())
				if res.ProtoMajor != 2 || string(got) != want+"\n" {
					t.Errorf("%s %s: %s %s, want HTTP/2 and %s", scheme, path, res.Proto, got, want)
				}
			}
		})
		noError(t, err)
	}
}

func TestListenIsChecked(t *testing.T) {
	good := newPair(t, t.TempDir())
	noError(t, good.check())
	for want, l := range map[string]Listen{
		"missing port":    {Addr: "8080"},
		"belong together": {Cert: good.Cert},
		"switched":        {Cert: good.Key, Key: good.Cert},
	} {
		if err := l.check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", l, err, want)
		}
	}
}

func TestRenewedCertificateIsServed(t *testing.T) {
	files := newPair(t, t.TempDir())
	renewed := newPair(t, t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		pair := &keyPair{files: files, log: slog.New(slog.DiscardHandler)}
		served := func() string {
			time.Sleep(rereadPair)
			cert, err := pair.get(nil)
			noError(t, err)
			return string(cert.Certificate[0])
		}
		first := served()
		noError(t, os.Rename(renewed.Cert, files.Cert))
		if served() != first {
			t.Error("a certificate is served before its key has come")
		}
		noError(t, os.Rename(renewed.Key, files.Key))
		if served() == first {
			t.Error("the old certificate is still served")
		}
	})
}
