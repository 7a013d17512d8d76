package workload

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/history"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// The doors of the Redis protocol. They use no library: those retry and log by themselves.
var (
	respPipeline = &door{name: "RESP", via: viaSocket, run: pipeline}
	respMulti    = &door{name: "RESP MULTI", via: viaSocket, atomic: true, run: multi}
	respScript   = &door{name: "RESP EVAL", via: viaSocket, atomic: true, run: script} // for keys of one partition
	respMSET     = &door{name: "RESP MSET", via: viaSocket, atomic: true, run: mset}
	respListing  = &door{name: "RESP KEYS", via: viaSocket, run: keys}
)

const (
	swapScript = `if (redis.call('get', KEYS[1]) or '') ~= ARGV[1] then return false end
redis.call('set', KEYS[1], ARGV[2]) return 1`

	// stepsScript takes a command's name and argument for each key.
	stepsScript = `local replies = {}
for i, key in ipairs(KEYS) do
	local name, arg = ARGV[2*i-1], ARGV[2*i]
	if arg == '' then replies[i] = redis.call(name, key) else replies[i] = redis.call(name, key, arg) end
end
return replies`
)

var commandNames = map[verb]string{get: "get", set: "set", take: "getdel", add: "incrby", concat: "append"}

func (r *request) commands() (all [][]string) {
	for _, s := range r.steps {
		switch {
		case s.verb == swap:
			all = append(all, []string{"eval", swapScript, "1", s.key, s.old, s.arg})
		case s.arg == "":
			all = append(all, []string{commandNames[s.verb], s.key})
		default:
			all = append(all, []string{commandNames[s.verb], s.key, s.arg})
		}
	}
	return all
}

func pipeline(ctx context.Context, r *request) []reply {
	return r.replies(r.resp(ctx, r.commands()...))
}

func multi(ctx context.Context, r *request) []reply {
	return r.replies(r.respLast(ctx, slices.Concat([][]string{{"multi"}}, r.commands(), [][]string{{"exec"}})...))
}

func script(ctx context.Context, r *request) []reply {
	command := []string{"eval", stepsScript, strconv.Itoa(len(r.steps))}
	args := []string{}
	for _, s := range r.steps {
		command = append(command, s.key)
		args = append(args, commandNames[s.verb], s.arg)
	}
	return r.replies(r.respLast(ctx, append(command, args...)))
}

func mset(ctx context.Context, r *request) []reply {
	command := []string{"mset"}
	for _, s := range r.steps {
		command = append(command, s.key, s.arg)
	}
	_, err := r.respLast(ctx, command)
	return r.fail(err)
}

// keys lists the bucket, and reads those of the steps' keys that it finds.
func keys(ctx context.Context, r *request) []reply {
	listed, err := r.respLast(ctx, []string{"keys", "*"})
	if err != nil {
		return r.fail(err)
	}
	replies := pipeline(ctx, r)
	for i, s := range r.steps {
		if !slices.ContainsFunc(listed, func(v respValue) bool { return v.value == s.key }) {
			replies[i] = reply{}
		}
	}
	return replies
}

// replies takes one value for each step.
func (r *request) replies(values []respValue, err error) []reply {
	if err == nil && len(values) != len(r.steps) {
		err = fmt.Errorf("%d replies to %d commands", len(values), len(r.steps))
	}
	replies := r.fail(err)
	for i := 0; err == nil && i < len(values); i++ {
		replies[i] = values[i].reply
	}
	return replies
}

// respLast is resp for commands of which the last returns an array.
func (r *request) respLast(ctx context.Context, commands ...[]string) ([]respValue, error) {
	values, err := r.resp(ctx, commands...)
	if err != nil {
		return nil, err
	}
	last := values[len(values)-1]
	return last.items, last.err
}

// resp sends commands in one write. Its error is that of the connection.
func (r *request) resp(ctx context.Context, commands ...[]string) ([]respValue, error) {
	idle := r.load.endpoint(r.Server).resp
	var conn *respConn
	select {
	case conn = <-idle:
	default:
		c, err := r.load.dial(ctx, "tcp", r.RESPAddr)
		if err != nil {
			return nil, err
		}
		conn = &respConn{c, bufio.NewReader(c)}
	}
	values, err := conn.exchange(ctx, slices.Insert(commands, 0, []string{"select", strings.TrimPrefix(r.bucket, "redis-")}))
	if err == nil && values[0].err != nil {
		err = errors.New(values[0].err.Error()) // without its code: the commands may have run in another database
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	select {
	case idle <- conn:
	default:
		conn.Close()
	}
	return values[1:], nil
}

type respConn struct {
	net.Conn
	in *bufio.Reader
}

// respValue is a string, a number, an error or an array. Null and OK are the empty string.
type respValue struct {
	reply
	items []respValue
}

func (c *respConn) exchange(ctx context.Context, commands [][]string) ([]respValue, error) {
	var out []byte
	for _, command := range commands {
		out = fmt.Appendf(out, "*%d\r\n", len(command))
		for _, arg := range command {
			out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	deadline, _ := ctx.Deadline()
	err := c.SetDeadline(deadline)
	if _, writeErr := c.Write(out); cmp.Or(err, writeErr) != nil {
		return nil, cmp.Or(err, writeErr)
	}
	return c.readValues(len(commands))
}

func (c *respConn) readValues(n int) ([]respValue, error) {
	values := make([]respValue, max(n, 0))
	for i := range values {
		line, err := c.in.ReadString('\n')
		if err != nil {
			return nil, err
		}
		v := &values[i]
		text := strings.TrimSpace(line[1:])
		switch size, _ := strconv.Atoi(text); {
		case line[0] == '-':
			v.err = respError(text)
		case line[0] == ':':
			v.value = text
		case line[0] == '*':
			v.items, err = c.readValues(size)
		case line[0] == '$' && size >= 0:
			bulk := make([]byte, size+len("\r\n"))
			_, err = io.ReadFull(c.in, bulk)
			v.value = string(bulk[:size])
		}
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

// respError goes by the first word, as a Redis user would: only after MAYBE may a write have run.
func respError(text string) error {
	err := coded(text)
	switch {
	case strings.HasPrefix(text, "MAYBE"):
		return fmt.Errorf("%w (%w)", err, client.ErrMaybe)
	case (reply{err: err}).outcome() == history.Maybe:
		return &wire.Error{Code: wire.Unavailable, Message: text}
	}
	return err
}

var httpAPI = &door{name: "HTTP", via: viaSocket, run: stepwise(httpStep)}

// httpStep runs a step of a register.
func httpStep(ctx context.Context, r *request, s step) (string, error) {
	path := "/v1/kv/" + r.bucket + "/" + url.PathEscape(s.key)
	method := map[verb]string{get: http.MethodGet, take: http.MethodDelete}[s.verb]
	header := http.Header{}
	switch {
	case method != "":
		value, _, err := r.http(ctx, method, path, "", header)
		return value, err
	case s.verb == set:
		_, _, err := r.http(ctx, http.MethodPut, path, s.arg, header)
		return "", err
	case s.old == "":
		header.Set("If-None-Match", "*")
	default:
		value, etag, err := r.http(ctx, http.MethodGet, path, "", http.Header{})
		if err != nil || value != s.old {
			return "", err
		}
		header.Set("If-Match", etag)
	}
	_, _, err := r.http(ctx, http.MethodPut, path, s.arg, header)
	return conditional(err)
}

// http sends a request. The scheme is always http, since Load.dial does the TLS.
func (r *request) http(ctx context.Context, method, path, body string, header http.Header) (value, etag string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+r.HTTPAddr+path, strings.NewReader(body))
	if err != nil {
		return "", "", err
	}
	req.Header = header
	resp, err := r.load.endpoint(r.Server).http.RoundTrip(req)
	if err != nil {
		return "", "", err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode < http.StatusMultipleChoices {
		return string(answer), resp.Header.Get("ETag"), err
	}
	var problem struct{ Code, Detail string }
	if err := json.Unmarshal(answer, &problem); err != nil {
		return "", "", fmt.Errorf("%s: %w", resp.Status, err)
	}
	return "", "", coded(problem.Code + ": " + problem.Detail)
}

// admin calls the admin API of the first running node.
func (l *Load) admin(method, path string, in, out any) (err error) {
	servers := l.target.Servers()
	if len(servers) == 0 {
		return errNotSent
	}
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(l.t.Context(), l.timeout())
	defer cancel()
	r := &request{Server: servers[0], load: l}
	answer, _, err := r.http(ctx, method, path, string(body), http.Header{"Content-Type": {"application/json"}})
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(answer), out)
}

// explain returns the place and the copies of a key.
func (l *Load) explain(s *spec, key string) (view admin.ExplainView, err error) {
	query := url.Values{"key": {key}, "bucket": {s.bucket}}
	if s.bucket == "" {
		query = url.Values{"key": {key}, "service": {string(s.kind)}}
	}
	err = l.admin(http.MethodGet, "/v1/explain?"+query.Encode(), nil, &view)
	return view, err
}

// coded returns an error with the first code that text names; Refused if it names none.
func coded(text string) error {
	for word := range strings.FieldsSeq(text) {
		for code := wire.NotFound; code <= wire.ServiceError; code++ {
			if strings.TrimSuffix(word, ":") == code.String() {
				return &wire.Error{Code: code, Message: text}
			}
		}
	}
	return &wire.Error{Code: wire.Refused, Message: text}
}
