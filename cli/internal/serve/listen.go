package serve

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/certs"
)

// Limits of the program's HTTP server.
const (
	headerTimeout = 10 * time.Second
	idleTimeout   = 2 * time.Minute
	stopTimeout   = 5 * time.Second // for the requests that outlast the last tasks

	maxPublicHeader = 64 << 10
	rereadPair      = time.Minute // how soon a renewed certificate is used
)

// Listen says where and how a program's own HTTP server listens.
type Listen struct {
	Addr      string // see defaultListen
	Cert, Key string // PEM files; plain text without them
}

// listens reports whether p has an HTTP server of its own.
func listens(p *base.Program) bool { return p.Handler != nil || p.Authenticate != nil }

// addListenTLSFlags must follow addProgramFlags: a program's own flags of these names keep working.
func (a *app) addListenTLSFlags(cmd *cobra.Command, l *Listen) {
	f := cmd.Flags()
	if !listens(&a.Program) || f.Lookup("listen-cert") != nil || f.Lookup("listen-key") != nil {
		return
	}
	f.StringVar(&l.Cert, "listen-cert", "", "PEM file with the certificate of the program's own HTTP server, which browsers need for HTTP/2")
	f.StringVar(&l.Key, "listen-key", "", "PEM file with the key of --listen-cert")
	markOwn(f.Lookup("listen-cert"))
	markOwn(f.Lookup("listen-key"))
}

func (l Listen) check() error {
	if _, _, err := net.SplitHostPort(l.Addr); err != nil && l.Addr != "" {
		return base.Usagef("write HOST:PORT, as 127.0.0.1:8080", "--listen: %w", err)
	}
	if l.Cert == "" && l.Key == "" {
		return nil
	}
	if l.Cert == "" || l.Key == "" {
		return base.Usagef("pass both, or neither for plain text", "--listen-cert and --listen-key belong together")
	}
	if _, err := tls.LoadX509KeyPair(l.Cert, l.Key); err != nil {
		return base.Usagef("pass a certificate and its key, as PEM files", "--listen-cert and --listen-key: %w", err)
	}
	return nil
}

func (l Listen) scheme() string {
	if l.Cert == "" {
		return "http"
	}
	return "https"
}

// prepareListen has a secure dev cluster show its end users the nodes' certificate, unless another was given.
func (o *devOptions) prepareListen(p *base.Program) error {
	dir := o.node.CertsDir
	if p.Authenticate != nil && o.listen == (Listen{}) && dir != "" && certs.Has(dir, certs.NodeName) {
		o.listen.Cert = filepath.Join(dir, certs.NodeName+".crt")
		o.listen.Key = filepath.Join(dir, certs.NodeName+".key")
	}
	return o.listen.check()
}

// newServer returns the program's HTTP server for n. Without TLS it speaks HTTP/2 to those who expect that, as proxies may.
func newServer(p *base.Program, n *ringcore.Node, l Listen, log *slog.Logger) *http.Server {
	srv := &http.Server{
		ReadHeaderTimeout: headerTimeout,
		MaxHeaderBytes:    http.DefaultMaxHeaderBytes,
		IdleTimeout:       idleTimeout,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		Protocols:         new(http.Protocols),
		HTTP2:             &http.HTTP2Config{MaxReadFrameSize: 16 << 10, MaxReceiveBufferPerConnection: 256 << 10, WriteByteTimeout: time.Minute},
	}
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetHTTP2(true)
	srv.Protocols.SetUnencryptedHTTP2(true)
	if l.Cert != "" {
		pair := &keyPair{files: l, log: log}
		srv.TLSConfig = &tls.Config{GetCertificate: pair.get}
	}
	if p.Handler != nil {
		srv.Handler = p.Handler(n)
	}
	if p.Authenticate != nil {
		srv.Handler = beside(n.PublicHandler(p.Authenticate), srv.Handler)
		srv.MaxHeaderBytes = maxPublicHeader
	}
	if srv.Handler == nil {
		srv.Handler = http.DefaultServeMux // as net/http does
	}
	return srv
}

// beside gives calls to public, and the rest to own, which may be nil. A ServeMux would redirect keys such as "a//b".
func beside(public, own http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if own == nil || strings.HasPrefix(r.URL.Path, "/v1/services/") {
			public.ServeHTTP(w, r)
			return
		}
		own.ServeHTTP(w, r)
	})
}

// keyPair is a certificate whose files may be replaced.
type keyPair struct {
	files Listen
	log   *slog.Logger

	mu      sync.Mutex // held while the files are read
	current *tls.Certificate
	read    time.Time
}

func (k *keyPair) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.current != nil && time.Since(k.read) < rereadPair {
		return k.current, nil
	}
	k.read = time.Now()
	pair, err := tls.LoadX509KeyPair(k.files.Cert, k.files.Key)
	switch {
	case err == nil:
		k.current = &pair
	case k.current == nil:
		return nil, err
	default:
		k.log.Warn("keeping the previous certificate of --listen-cert", "err", err)
	}
	return k.current, nil
}
