package worker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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
	slowestLink = 64 << 10
	maxProblem  = 16 << 10
)

// client sends the requests of package work.
type client struct {
	http      *http.Client
	owned     bool // the worker has made http itself, and closes it
	endpoints []string
	token     string
}

func newClient(cfg *Config) (*client, error) {
	switch {
	case len(cfg.Endpoints) == 0:
		return nil, errors.New("the Config has no Endpoints: list the URLs of some nodes, such as http://n1:7402")
	case cfg.TLS != nil && cfg.HTTPClient != nil:
		return nil, errors.New("the Config has both TLS and HTTPClient: put the TLS settings into that client's transport")
	}
	c := &client{http: cfg.HTTPClient, token: strings.TrimSpace(cfg.Token)}
	for _, endpoint := range cfg.Endpoints {
		u, err := url.Parse(endpoint)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" || u.User != nil {
			return nil, fmt.Errorf("the Config's endpoint number %d is no URL of a node: write it as http://HOST:PORT or https://HOST:PORT", len(c.endpoints)+1)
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
	return c, nil
}

func (c *client) close() {
	if c.owned {
		c.http.CloseIdleConnections()
	}
}

// cursor says which endpoint is asked next. Each poller and each try has its own.
type cursor struct{ atomic.Uint32 }

// refusalError is a response with an HTTP error status.
type refusalError struct {
	status   int
	endpoint string
	detail   string
}

func (e *refusalError) Error() string {
	return fmt.Sprintf("%s has answered %d: %s", e.endpoint, e.status, cmp.Or(e.detail, http.StatusText(e.status)))
}

// statusOf returns 0 if err is not from an answer.
func statusOf(err error) int {
	if refusal, ok := errors.AsType[*refusalError](err); ok {
		return refusal.status
	}
	return 0
}

// isRejected reports whether a request has failed for what it contains, so that no other node would take it.
func isRejected(err error) bool {
	return statusOf(err) == http.StatusBadRequest || statusOf(err) == http.StatusRequestEntityTooLarge
}

// wasUnsent reports whether it is certain that a request has reached no node.
func wasUnsent(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial"
}

// post sends one request, and decodes its answer into reply, unless that is 204. After a failure it moves the cursor on.
func (c *client) post(ctx context.Context, at *cursor, timeout time.Duration, service, route string, body, reply any) error {
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(body); err != nil {
		return &refusalError{status: http.StatusBadRequest, endpoint: "the worker's encoder", detail: err.Error()}
	}
	limited, cancel := context.WithTimeout(ctx, timeout+time.Duration(encoded.Len())*time.Second/slowestLink)
	defer cancel()
	n := at.Load()
	endpoint := c.endpoints[n%uint32(len(c.endpoints))]
	err := c.exchange(limited, endpoint, work.Mount+url.PathEscape(service)+"/"+route, &encoded, reply)
	if err == nil || ctx.Err() != nil {
		return err
	}
	at.CompareAndSwap(n, n+1)
	if statusOf(err) == 0 && !wasUnsent(err) { // behind a load balancer, other idle connections may lead to the same dead node
		c.http.CloseIdleConnections()
	}
	return err
}

func (c *client) exchange(ctx context.Context, endpoint, path string, body io.Reader, reply any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint+path, body)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if c.token != "" {
		request.Header.Set("Authorization", "Bearer "+c.token)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusOK:
		text, err := io.ReadAll(response.Body)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, reply)
	}
	var problem struct {
		Detail string `json:"detail"`
	}
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxProblem)) // the status says enough
	if json.Unmarshal(text, &problem) != nil {
		problem.Detail = fmt.Sprintf("%.200q", bytes.TrimSpace(text))
	}
	return &refusalError{status: response.StatusCode, endpoint: endpoint, detail: problem.Detail}
}
