package base

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/certs"
)

// ClientTLS is the TLS of --certs-dir; nil without it.
func (a *App) ClientTLS() (*tls.Config, error) {
	if a.CertsDir == "" {
		return nil, nil
	}
	load := certs.ClientConfig
	if token, _ := a.UserToken(); token != "" { // it counts first, so an unusable client.crt must not matter
		load = certs.AnonymousConfig
	} else if e := certs.ClientExpiry(a.CertsDir, time.Now()); e.Soon && time.Now().Before(e.At) {
		a.expiryNote.Do(func() {
			a.Note("note: the client certificate in %s expires at %s: renew it with ringcore certs client", a.CertsDir, e.At.Format(time.RFC3339))
		})
	}
	cfg, err := load(a.CertsDir)
	return cfg, AsUsage(err)
}

// dialTLS connects to HTTPS endpoints. On loopback any node of the authority will do: the default
// endpoint and forwarded ports then work with certificates that name only the node's real host.
func (d dialer) dialTLS(ctx context.Context, _, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	raw, err := d.network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(addr)
	cfg := d.tls.get().Clone()
	if host == "localhost" || net.ParseIP(host).IsLoopback() {
		cfg = certs.AnyHost(cfg)
	}
	cfg.ServerName = cmp.Or(cfg.ServerName, host)
	c := tls.Client(raw, cfg)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, &net.OpError{Op: "dial", Net: "tls", Err: err} // the request was not sent
	}
	return c, nil
}

// Secured is endpoint with https if there are certificates, or a token for an https endpoint:
// then nothing goes in plain text. Without either, https may be a proxy's before plain nodes.
func (c *APIClient) Secured(endpoint string) string {
	secure := c.tls || c.Token != "" && len(c.Endpoints) > 0 && strings.HasPrefix(c.Endpoints[0], "https://")
	if rest, plain := strings.CutPrefix(endpoint, "http://"); plain && secure {
		return "https://" + rest
	}
	return endpoint
}

// tlsFailure explains err if it is a failure of TLS; else it is nil.
func tlsFailure(endpoint string, err error) error {
	f := &Failure{Code: ExitUnreachable, Err: fmt.Errorf("no TLS connection to %s: %w", endpoint, err)}
	switch _, plain := errors.AsType[tls.RecordHeaderError](err); {
	case plain, errors.Is(err, http.ErrSchemeMismatch):
		f.Hint = "that node runs without TLS: use http://, and leave out --certs-dir and RINGCORE_CERTS_DIR"
	case certs.IsExpiredAlert(err):
		f.Code = ExitRefused
		f.Hint = "by the node's clock, client.crt or its authority is expired or not yet valid: compare the clocks, or renew it with ringcore certs client"
	case socket.IsAlert(err):
		f.Code = ExitRefused
		f.Hint = "the node refuses client.crt: get a new one with ringcore certs client"
	case socket.IsUntrusted(err):
		f.Hint = cmp.Or(certs.Advice(err), "pass a --certs-dir with this cluster's ca.crt, and an --endpoint whose host is in the node's certificate")
	default:
		return nil
	}
	return f
}

// Hints after a token was refused.
const (
	tokenHint       = "a token is the one word that ringcore user add prints"
	CredentialsHint = "set RINGCORE_TOKEN or RINGCORE_TOKEN_FILE to a valid token, or pass a --certs-dir with a client.crt; a token counts first"
)

// loginHint is what to do when req, which may be nil, was refused for lack of a login.
func loginHint(req *http.Request) string {
	if req != nil && req.URL.Scheme == "http" {
		return "use an https:// endpoint, since credentials are never sent over plain HTTP. Then " + CredentialsHint
	}
	return CredentialsHint
}

// UserToken is the token of --token, else of RINGCORE_TOKEN, else of the file that
// RINGCORE_TOKEN_FILE or the context names; empty if there is none. Errors never repeat it.
func (a *App) UserToken() (string, error) {
	token := cmp.Or(a.token, a.Getenv("RINGCORE_TOKEN"))
	from := "--token or RINGCORE_TOKEN"
	if token == "" {
		file := cmp.Or(a.Getenv("RINGCORE_TOKEN_FILE"), a.tokenFile)
		if file == "" {
			return "", nil
		}
		text, err := readText(file)
		if err != nil && file == a.tokenFile {
			return "", Usagef("change it with ringcore context set "+a.ContextName+" --token-file FILE", "the context's token file: %w", err)
		}
		if err != nil {
			return "", Usagef("it names a file; RINGCORE_TOKEN takes the token itself", "RINGCORE_TOKEN_FILE: %w", err)
		}
		token = string(text)
		from = file
	}
	token = strings.TrimSpace(token)
	if !oneWord.MatchString(token) {
		return "", Usagef(tokenHint, "%s holds no token", from)
	}
	return token, nil
}

var oneWord = regexp.MustCompile(`^[!-~]{1,256}$`)
