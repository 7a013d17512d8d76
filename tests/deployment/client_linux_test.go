package deployment

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/testkit/deployed"
)

const (
	httpPort   = 7402
	redisPort  = 7403
	publicPort = 7404

	callTimeout = 15 * time.Second
)

var errNotFound = errors.New("not found")

// client calls a cluster through its balancers. It repeats no command.
type client struct {
	cluster          platform
	host             *deployed.Host
	tls              *tls.Config
	trusted, endUser *http.Client
}

func newClient(s *site, cluster platform, keepAlive bool) *client {
	dir, serverName := cluster.credentials()
	config, err := certs.ClientConfig(dir)
	must(s.t, err)
	config.ServerName = serverName
	from := func(h *deployed.Host) *http.Client {
		return &http.Client{Timeout: callTimeout, Transport: &http.Transport{DialContext: h.Dial, TLSClientConfig: config, DisableKeepAlives: !keepAlive}}
	}
	host := s.Namespace("apps").Client("app", map[string]string{"ringcore-client": "true"})
	return &client{cluster: cluster, host: host, tls: config, trusted: from(host), endUser: from(s.NewHost("browser"))}
}

func body(res *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	switch {
	case res.StatusCode == http.StatusNotFound:
		return "", fmt.Errorf("%w: %s", errNotFound, text)
	case res.StatusCode >= http.StatusMultipleChoices:
		return "", fmt.Errorf("%s: %s", res.Status, text)
	}
	return string(text), err
}

func (c *client) get(path string) (string, error) {
	return body(c.trusted.Get("https://" + c.cluster.Addr(httpPort) + path))
}

func (c *client) post(path, args string) error {
	_, err := body(c.trusted.Post("https://"+c.cluster.Addr(httpPort)+path, "application/json", strings.NewReader(args)))
	return err
}

// signUp calls the program's own handler, as an end user.
func (c *client) signUp(user string) error {
	_, err := body(c.endUser.PostForm("http://"+c.cluster.Addr(publicPort)+"/signup/"+user, map[string][]string{"email": {user + "@example.com"}}))
	return err
}

func (c *client) result(user string) (string, error) {
	return c.get("/v1/services/shop/signup.result/" + user)
}

// increment raises the counter over the Redis protocol, on a new connection.
func (c *client) increment() (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	plain, err := c.host.Dial(ctx, "tcp", c.cluster.Addr(redisPort))
	if err != nil {
		return 0, err
	}
	conn := tls.Client(plain, c.tls)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(callTimeout))
	io.WriteString(conn, "INCR counter\r\n")
	reply, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.Trim(reply, ":\r\n"))
}

func (c *client) counter() (int, error) {
	text, err := c.get("/v1/kv/default/counter")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(text)
}
