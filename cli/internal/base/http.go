package base

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// maxReply caps an answer that is read whole: a value at its longest, in base64,
// a few times.
const maxReply = 64 << 20

// defaultPort is used for an endpoint that names only a host.
const defaultPort = "7402"

// APIClient speaks to the HTTP API of the first endpoint that can be reached.
type APIClient struct {
	Endpoints []string // without a trailing slash
	Timeout   time.Duration
	Token     string // sent only over TLS, which has verified the node
	HTTP      *http.Client
	KnowsAll  bool // KnowAll has been called
	tls       bool // there are certificates

	renewedToken *renewed[string] // nil if Token stays as it is
}

// Request is one call of the API. path is escaped already.
type Request struct {
	Method, Path string
	Query        url.Values
	Header       http.Header
	Body         []byte
}

// API makes a client of the global flags.
func (a *App) API() (*APIClient, error) {
	secure, err := a.ClientTLS()
	if err != nil {
		return nil, err
	}
	token, err := a.UserToken()
	if err != nil {
		return nil, err
	}
	endpoints, err := parseEndpoints(a.Endpoint)
	if err != nil {
		return nil, err
	}
	c := &APIClient{Timeout: a.Timeout, tls: secure != nil, Token: token}
	if token != "" {
		c.renewedToken = newRenewed(token, a.UserToken)
	}
	for _, e := range endpoints {
		c.Endpoints = append(c.Endpoints, c.Secured(e))
	}
	d := dialer{network.OrOS(a.Env.Network), max(a.Timeout/time.Duration(len(c.Endpoints)), time.Second), newRenewed(secure, a.ClientTLS)}
	t := &http.Transport{DialContext: d.dial, DisableKeepAlives: true}
	if c.tls {
		t.DialTLSContext = d.dialTLS
	}
	c.HTTP = &http.Client{Transport: t}
	return c, nil
}

// dialer opens the connections of an APIClient.
type dialer struct {
	network network.Network
	timeout time.Duration // includes the TLS handshake
	tls     *renewed[*tls.Config]
}

func (d dialer) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	return d.network.Dial(ctx, addr)
}

// parseEndpoints turns a comma-separated list of hosts, addresses or URLs into URLs.
func parseEndpoints(list string) (endpoints []string, err error) {
	for e := range strings.SplitSeq(list, ",") {
		e = strings.TrimRight(strings.TrimSpace(e), "/")
		if e == "" {
			continue
		}
		if !strings.Contains(e, "://") {
			if _, _, err := net.SplitHostPort(e); err != nil {
				e = net.JoinHostPort(strings.Trim(e, "[]"), defaultPort)
			}
			e = "http://" + e
		}
		if u, err := url.Parse(e); err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return nil, Usagef("pass for example --endpoint http://127.0.0.1:7402", "%q is no endpoint", e)
		}
		endpoints = append(endpoints, e)
	}
	if len(endpoints) == 0 {
		return nil, Usagef("pass for example --endpoint http://127.0.0.1:7402", "there is no endpoint")
	}
	return endpoints, nil
}

// KeepConnections has c use its connections again, so many at a time, until done is called.
func (c *APIClient) KeepConnections(n int) (done func()) {
	t := &http.Transport{MaxIdleConnsPerHost: n}
	if own, ok := c.HTTP.Transport.(*http.Transport); ok {
		t.DialContext = own.DialContext
		t.DialTLSContext = own.DialTLSContext
	}
	c.HTTP = &http.Client{Transport: t}
	return t.CloseIdleConnections
}

// Share is the time that a node is given for a request, a little less than the
// client waits, so that it is the node that says what is missing.
func (c *APIClient) Share() string { return (c.Timeout * 9 / 10).String() }

// Do sends r and returns the answer with its body read, for statuses below 400.
func (c *APIClient) Do(ctx context.Context, r Request) (res *http.Response, body []byte, err error) {
	err = c.Stream(ctx, r, func(answer *http.Response) (err error) {
		res = answer
		body, err = io.ReadAll(io.LimitReader(res.Body, maxReply))
		return err
	})
	return res, body, err
}

// Stream sends r and lets read have the answer while its body arrives.
func (c *APIClient) Stream(ctx context.Context, r Request, read func(*http.Response) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	res, err := c.Send(ctx, r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if err := read(res); err != nil {
		return broken(ctx, c.Timeout, r, res.Request.URL.Host, err)
	}
	return nil
}

// Get reads the JSON document at path into v.
func (c *APIClient) Get(ctx context.Context, path string, query url.Values, v any) error {
	return c.decode(ctx, Request{Method: http.MethodGet, Path: path, Query: query}, v)
}

// Post sends v as JSON, and reads the answer into answer, unless that is nil.
func (c *APIClient) Post(ctx context.Context, path string, v, answer any) error {
	return c.Call(ctx, http.MethodPost, path, v, answer)
}

// Call is Post with another method.
func (c *APIClient) Call(ctx context.Context, method, path string, v, answer any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return c.decode(ctx, Request{Method: method, Path: path, Body: body}, answer)
}

// decode sends r, and reads the JSON document of its answer into v, unless that is nil.
func (c *APIClient) decode(ctx context.Context, r Request, v any) error {
	_, body, err := c.Do(ctx, r)
	if err != nil || v == nil {
		return err
	}
	if err := json.Unmarshal(body, v); err != nil {
		return fmt.Errorf("the answer to %s %s is not what was expected: %w", r.Method, r.Path, err)
	}
	return nil
}

// Send tries the endpoints in turn, as long as it is sure that r did not run on
// the one before. The answer's body is the caller's to close.
func (c *APIClient) Send(ctx context.Context, r Request) (res *http.Response, err error) {
	for i, e := range c.Endpoints {
		res, err = c.sendInTime(ctx, e, r, len(c.Endpoints)-i)
		if err == nil || i == len(c.Endpoints)-1 {
			break
		}
		if !harmless(ctx, r, err) && !c.lacksCluster(ctx, e, err) {
			break
		}
	}
	return res, err
}

// lacksCluster reports whether a request was refused because the node at endpoint waits for a cluster. A member
// answers unavailable too, but always knows the members.
func (c *APIClient) lacksCluster(ctx context.Context, endpoint string, refusal error) bool {
	if p, ok := errors.AsType[*ProblemError](refusal); !ok || p.Code != wire.Unavailable.String() {
		return false
	}
	res, err := c.sendTo(ctx, endpoint, Request{Method: http.MethodGet, Path: "/v1/members"})
	if err == nil {
		_ = res.Body.Close()
		return false
	}
	if p, ok := errors.AsType[*ProblemError](err); ok {
		return p.Status == http.StatusServiceUnavailable
	}
	return ctx.Err() == nil // it has exited meanwhile
}

// leastShare is what a node may need that asks others.
const leastShare = 3 * time.Second

// sendInTime is sendTo, but that a GET has its share of the time only, if there are further
// endpoints to try: a node that hangs takes a connection and never answers.
func (c *APIClient) sendInTime(ctx context.Context, endpoint string, r Request, left int) (*http.Response, error) {
	limit, ok := ctx.Deadline()
	if !ok || left == 1 || r.Method != http.MethodGet {
		return c.sendTo(ctx, endpoint, r)
	}
	share := max(time.Until(limit)/time.Duration(left), leastShare)
	try, giveUp := context.WithCancel(ctx) // until the answer begins; its body has the rest of the time
	late := time.AfterFunc(share, giveUp)
	res, err := c.sendTo(try, endpoint, r)
	if late.Stop() || ctx.Err() != nil {
		return res, err
	}
	if err == nil {
		_ = res.Body.Close() // it came at the last moment, and its body is truncated
	}
	return nil, Failf(ExitUnreachable, "", "no answer from %s within %s", endpoint, share.Round(time.Millisecond))
}

// sendTo sends r to one endpoint. A status of 400 and above is a failure.
func (c *APIClient) sendTo(ctx context.Context, endpoint string, r Request) (*http.Response, error) {
	target := endpoint + r.Path
	if len(r.Query) > 0 {
		target += "?" + r.Query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, target, bytes.NewReader(r.Body))
	if err != nil {
		return nil, fmt.Errorf("make the request: %w", err)
	}
	maps.Copy(req.Header, r.Header)
	if c.Token != "" && req.URL.Scheme == "https" {
		req.Header.Set("Authorization", "Bearer "+c.currentToken())
	}
	if len(r.Body) > 0 && r.Method == http.MethodPost && req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	client := *c.HTTP
	client.CheckRedirect = r.checkRedirect
	res, err := client.Do(req)
	if redirected, ok := errors.AsType[*Failure](err); ok {
		return nil, redirected
	}
	if err != nil {
		if inner, ok := errors.AsType[*url.Error](err); ok {
			err = inner.Err
		}
		if f := tlsFailure(endpoint, err); f != nil {
			return nil, f
		}
		if notSent(err) && !errors.Is(err, context.Canceled) {
			return nil, Failf(ExitUnreachable, "is a node running there? pass --endpoint or set RINGCORE_ENDPOINT; ringcore dev starts a cluster",
				"cannot reach %s: %w", endpoint, err)
		}
		return nil, broken(ctx, c.Timeout, r, endpoint, err)
	}
	if res.StatusCode < 400 {
		return res, nil
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10)) // what came is better than nothing
	return nil, Refusal(res, body)
}

// notSent reports whether err happened before anything was sent.
func notSent(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// harmless reports whether r may be sent to another endpoint after err.
func harmless(ctx context.Context, r Request, err error) bool {
	f, ok := errors.AsType[*Failure](err)
	if !ok || ctx.Err() != nil {
		return false
	}
	if p, ok := errors.AsType[*ProblemError](err); ok {
		return p.Code == wire.ShuttingDown.String()
	}
	return f.Code == ExitUnreachable || r.Method == http.MethodGet
}

// broken is a request that was sent to where and whose answer did not come.
func broken(ctx context.Context, timeout time.Duration, r Request, where string, err error) error {
	f := &Failure{Code: ExitTimeout}
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return context.Canceled
	case ctx.Err() != nil:
		f.Err = fmt.Errorf("no answer from %s within %s", where, timeout)
		f.Hint = "allow more time with --timeout"
	default:
		f.Err = fmt.Errorf("%s broke the connection off before it had answered: %w", where, err)
		f.Hint = "is that a node's HTTP address? it is http= in its ready line, the port of its --addr + 2"
		if r.Method == http.MethodGet {
			f.Hint += "; if it is, try again"
		}
	}
	if r.Method != http.MethodGet {
		f.Hint = "it may still happen, also later: repeat it only if doing it twice does no harm; " + f.Hint
	} else if ctx.Err() == nil {
		f.Code = ExitUnreachable
	}
	return f
}

// Members lists the cluster's members.
func (c *APIClient) Members(ctx context.Context) (members []admin.MemberView, err error) {
	err = c.Get(ctx, "/v1/members", nil, &members)
	return members, err
}

// KnowAll has c ask any member when its endpoints are gone: the node that was asked for a change
// may leave by it.
func (c *APIClient) KnowAll(ctx context.Context) error {
	members, err := c.Members(ctx)
	if err != nil {
		return err
	}
	c.KnowsAll = true
	for _, m := range members {
		if e := c.Secured("http://" + m.HTTP); m.Up && m.HTTP != "" && !slices.Contains(c.Endpoints, e) {
			c.Endpoints = append(c.Endpoints, e)
		}
	}
	return nil
}

// Segment makes s one segment of a path. Dots are escaped too where they would
// mean this or the parent folder.
func Segment(s string) string {
	if s == "." || s == ".." {
		return strings.ReplaceAll(s, ".", "%2E")
	}
	return url.PathEscape(s)
}

// Limits of a request that streams one partition.
const (
	partTries   = 5
	partSilence = time.Minute
)

// Retry runs fn again when it fails, for a while: a node may have died, or the partition be moving.
func Retry(ctx context.Context, fn func() error) error {
	for tries := 1; ; tries++ {
		err := fn()
		f, refused := errors.AsType[*Failure](err)
		if err == nil || ctx.Err() != nil || tries == partTries || refused && (f.Code == ExitRefused || f.Code == ExitUsage) {
			return err
		}
		system.Sleep(ctx, time.Duration(tries)*150*time.Millisecond)
	}
}

// Follow sends r and lets read have the body as it arrives, for as long as it takes: it
// ends only when nothing comes for long. r may be sent twice.
func (c *APIClient) Follow(ctx context.Context, r Request, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	patience := max(c.Timeout, partSilence)
	silent := time.AfterFunc(patience, func() { cancel(fmt.Errorf("the node has sent nothing for %s", patience)) })
	defer silent.Stop()
	res, err := c.Send(ctx, r)
	if err == nil {
		defer res.Body.Close()
		err = read(ReaderFunc(func(b []byte) (int, error) {
			n, err := res.Body.Read(b)
			silent.Reset(patience)
			return n, err
		}))
	}
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	return err
}

// ReaderFunc is a function that reads.
type ReaderFunc func([]byte) (int, error)

func (f ReaderFunc) Read(b []byte) (int, error) { return f(b) }
