package worker

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/services/work"
)

// refusalError is any answer but the one that a route gives on success.
//
// Its status decides nothing, because a proxy, a login page or a node's TLS listener can send any status. For example, a node
// that takes only TLS answers a balancer's plain request with a 400 of its own, and the next node would accept that request. So
// the worker sends a request again, unless the blame is on its body.
type refusalError struct {
	blame blame
	text  string
}

func (e *refusalError) Error() string { return e.text }

// blame says what is at fault for a failed request.
type blame uint8

const (
	onRoute blame = iota // no node has answered
	onNode               // this node cannot serve the request now
	onToken              // a node has refused the credentials
	onBody               // no node would take the request
)

func blameOf(err error) blame {
	if refusal, ok := errors.AsType[*refusalError](err); ok {
		return refusal.blame
	}
	return onRoute
}

// wasUnsent reports whether it is certain that a request has reached no node.
func wasUnsent(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial"
}

// hadNoEffect reports whether it is certain that no node has acted on a request.
func hadNoEffect(err error) bool {
	return wasUnsent(err) || blameOf(err) == onToken || blameOf(err) == onBody
}

// problem is the error document of a node.
type problem struct {
	Type   string `json:"type"`
	Code   string `json:"code"`
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

const problemPrefix = "urn:ringcore:problem:"

// blame returns what p blames for the refusal of sent.
func (p *problem) blame(sent []byte) blame {
	switch {
	case p.Code == wire.Unauthenticated.String(), p.Code == wire.Forbidden.String():
		return onToken
	case p.Reason == work.InvalidBody, p.Code == wire.TooLarge.String():
		return onBody
	case p.Code == wire.BadRequest.String() && document.Strict(sent, new(json.RawMessage)) != nil: // release 9 gives no reason
		return onBody
	}
	return onNode
}

// refusalOf explains a response with the body text to the request sent. credentials names what the worker has logged in with.
func refusalOf(endpoint string, response *http.Response, text, sent []byte, credentials string) *refusalError {
	status := response.StatusCode
	if last := response.Request; last != nil && last.Response != nil {
		endpoint += " (redirected to " + shown(last.URL) + ")"
	}
	if target, err := response.Location(); err == nil && status/100 == 3 {
		return &refusalError{onRoute, fmt.Sprintf("%s has answered with a redirect (%d) to %s: put the final address into Endpoints. "+
			"A worker follows only 307 and 308, and takes no token to plain HTTP", endpoint, status, shown(target))}
	}
	var p problem
	if json.Unmarshal(text, &p) != nil || !strings.HasPrefix(p.Type, problemPrefix) {
		said := cmp.Or(string(bytes.Join(bytes.Fields(text), []byte(" "))), http.StatusText(status))
		return &refusalError{onRoute, fmt.Sprintf("at %s, something that is no node, such as a proxy, has answered %d: %.200q",
			endpoint, status, said)}
	}
	refusal := &refusalError{p.blame(sent), fmt.Sprintf("%s has answered %d: %s", endpoint, status, p.Detail)}
	if refusal.blame == onToken {
		refusal.text = fmt.Sprintf("a node has refused %s: %s", credentials, refusal.text)
	}
	return refusal
}

// shown leaves out the parts of a URL that may be secret.
func shown(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}
