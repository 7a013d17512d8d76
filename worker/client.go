package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/services/work"
)

const (
	dialTime = 3 * time.Second
	// slowestLink, in bytes a second, lengthens the timeout of a large request.
	slowestLink  = 64 << 10
	maxProblem   = 16 << 10
	maxRedirects = 10
)

// client sends the requests of package work.
type client struct {
	http      *http.Client
	owned     bool // the worker has made http itself, and closes it
	endpoints []string
	tokens    *tokens
}

func newClient(cfg *Config, log *slog.Logger) (*client, error) {
	switch {
	case len(cfg.Endpoints) == 0:
		return nil, errors.New("the Config has no Endpoints: list the URLs of some nodes, such as http://n1:7402")
	case cfg.TLS != nil && cfg.HTTPClient != nil:
		return nil, errors.New("the Config has both TLS and HTTPClient: put the TLS settings into that client's transport")
	}
	tokens, err := newTokens(cfg, log)
	if err != nil {
		return nil, err
	}
	hasToken := tokens.next() != ""
	c := &client{http: cfg.HTTPClient, tokens: tokens}
	for _, endpoint := range cfg.Endpoints {
		u, err := url.Parse(endpoint)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.User != nil {
			return nil, fmt.Errorf("the Config's endpoint number %d is no URL of a node: write it as http://HOST:PORT or https://HOST:PORT", len(c.endpoints)+1)
		}
		if hasToken && u.Scheme == "http" {
			log.Warn("the token goes over plain HTTP, where the network and any HTTP_PROXY can read it: use an https:// endpoint",
				"endpoint", endpoint)
		}
		c.endpoints = append(c.endpoints, strings.TrimRight(endpoint, "/"))
	}
	if c.http == nil {
		c.owned = true
		c.http = &http.Client{Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: dialTime}).DialContext, TLSClientConfig: cfg.TLS.Clone(),
			TLSHandshakeTimeout: 2 * dialTime, MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute, DisableCompression: true,
		}}
	}
	c.http = withSafeRedirects(*c.http, hasToken)
	return c, nil
}

// withSafeRedirects returns a client that follows no redirect which would turn a POST into a GET, or take a token to plain HTTP.
func withSafeRedirects(c http.Client, hasToken bool) *http.Client {
	own := c.CheckRedirect
	c.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		exposesToken := hasToken && next.URL.Scheme != "https"
		switch {
		case exposesToken, next.Method != http.MethodPost, len(via) >= maxRedirects:
			return http.ErrUseLastResponse
		case own != nil:
			return own(next, via)
		}
		return nil
	}
	return &c
}

func (c *client) close() {
	if c.owned {
		c.http.CloseIdleConnections()
	}
}

// cursor says which endpoint is asked next. Each poller and each try has its own.
type cursor struct{ atomic.Uint32 }

// transferTime is how long the slowest link takes for so many bytes.
func transferTime(size int) time.Duration { return time.Duration(size) * time.Second / slowestLink }

// post sends one request, and decodes a node's answer into reply. After a failure it moves the cursor on.
func (c *client) post(ctx context.Context, at *cursor, timeout time.Duration, service, route string, body work.Request, reply work.Reply) error {
	encoded, err := encode(body)
	if err != nil {
		return &refusalError{onBody, err.Error()}
	}
	limited, cancel := context.WithTimeout(ctx, timeout+transferTime(len(encoded)))
	defer cancel()
	n := at.Load()
	endpoint := c.endpoints[n%uint32(len(c.endpoints))]
	err = c.exchange(limited, endpoint, work.Mount+url.PathEscape(service)+"/"+route, encoded, reply)
	if err == nil || ctx.Err() != nil {
		return err
	}
	at.CompareAndSwap(n, n+1)
	_, answered := errors.AsType[*refusalError](err)
	if !answered && !wasUnsent(err) { // behind a load balancer, other idle connections may lead to the same dead node
		c.http.CloseIdleConnections()
	}
	return err
}

// encode refuses what the nodes would. A body that is far too large might never get their answer.
func encode(body work.Request) ([]byte, error) {
	if err := body.Check(); err != nil {
		return nil, err
	}
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(body)
	return encoded.Bytes(), err
}

func (c *client) exchange(ctx context.Context, endpoint, path string, body []byte, reply work.Reply) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	token := c.tokens.next()
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := readBody(response)
	if err != nil {
		return err
	}
	if isReply(response.StatusCode, text, reply) {
		c.tokens.noteAccepted(token)
		return nil
	}
	if token != "" { // a proxy's error page may quote the request
		text = bytes.ReplaceAll(text, []byte(token), []byte("…"))
	}
	refusal := refusalOf(endpoint, response, text, body, c.tokens.describe(token))
	if refusal.blame != onToken {
		return refusal
	}
	if token != "" && wasRedirectedWithoutToken(response) {
		return &refusalError{onRoute, fmt.Sprintf("%s has redirected to %s, and a worker takes no token to another host: "+
			"put the final address into Endpoints", endpoint, shown(response.Request.URL))}
	}
	c.tokens.noteRefused(token)
	return refusal
}

// wasRedirectedWithoutToken reports whether net/http has left the token out, as it does after a redirect to another host.
func wasRedirectedWithoutToken(response *http.Response) bool {
	last := response.Request
	return last != nil && last.Response != nil && last.Header.Get("Authorization") == ""
}

func readBody(response *http.Response) ([]byte, error) {
	if response.StatusCode == http.StatusOK {
		return io.ReadAll(response.Body)
	}
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxProblem)) // the status is worth reporting without it
	return text, nil
}

// isReply decodes a response into reply, and reports whether it is what a node sends on success.
func isReply(status int, text []byte, reply work.Reply) bool {
	if status == http.StatusNoContent {
		_, isPoll := reply.(*work.Assignment)
		return isPoll
	}
	return status == http.StatusOK && json.Unmarshal(text, reply) == nil && reply.Complete()
}
