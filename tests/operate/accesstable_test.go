package operate

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const accessTableHead = `# Who may do what, as a secure node answers: see TestAccessTable.
# ok: authorized. 401: unauthenticated or NOAUTH. 403: forbidden or NOPERM.
# Requests are for the bucket "default". ROLE@NAME is a user limited to that bucket or service.

`

// accessRow is one operation, and how a caller tries it.
type accessRow struct {
	name string
	try  func(*caller) wire.Code
}

// TestAccessTable tries every operation of every listener with every kind of credentials. The
// operations come from the node's OpenAPI document, its COMMAND table and the source of package
// wire, so a new one changes the table. RINGCORE_TEST_UPDATE=1 writes it anew.
func TestAccessTable(t *testing.T) {
	testenv.SlowUnderRace(t)
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		root := addUser(t, c, "admin", "admin")
		callers := []*caller{
			withToken(t, c, "none", ""), withToken(t, c, "wrong", root.token+"X"),
			addUser(t, c, "read", "read"), addUser(t, c, "write", "write"), root,
			addUser(t, c, "read@default", "read", "default"),
			addUser(t, c, "admin@default", "admin", "default"),
			addUser(t, c, "admin@other", "admin", "other"),
			addUserBy(t, c, admin.UserRequest{Name: "write@notes", Role: "write", Services: []string{"notes"}}),
			addUser(t, c, "worker", "worker"), addUserBy(t, c, admin.UserRequest{Name: "worker@other", Role: "worker", Services: []string{"other"}}),
			certified(t, c, "read.crt", "read"), certified(t, c, "admin.crt", "admin"),
		}
		var table strings.Builder
		w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
		fmt.Fprint(w, accessTableHead, "operation")
		for _, who := range callers {
			fmt.Fprint(w, "\t", who.name)
		}
		for _, row := range slices.Concat(httpRows(c, root), respRows(t, c, root), wireRows(t, c)) {
			fmt.Fprint(w, "\n", row.name)
			for _, who := range callers {
				cell := "ok"
				if code := row.try(who); code == wire.Unauthenticated || code == wire.Forbidden {
					cell = fmt.Sprint(code.HTTPStatus())
				}
				if who == root && cell != "ok" && !strings.HasPrefix(row.name, "node ") {
					t.Errorf("%s has no access rule", row.name)
				}
				fmt.Fprint(w, "\t", cell)
			}
		}
		fmt.Fprintln(w)
		c.Must(w.Flush())
		const file = "testdata/access.txt"
		if testenv.Update() {
			c.Must(os.WriteFile(file, []byte(table.String()), 0o644))
		}
		want, err := os.ReadFile(file)
		c.Must(err)
		if diff := gocmp.Diff(strings.Split(string(want), "\n"), strings.Split(table.String(), "\n")); diff != "" {
			t.Errorf("%s differs; if that is meant, run this test with RINGCORE_TEST_UPDATE=1:\n%s", file, diff)
		}
	})
}

func httpRows(c *testcluster.Cluster, root *caller) []accessRow {
	var doc apiDocument
	c.Must(json.NewDecoder(root.request("GET", "/v1/openapi.json", nil).Body).Decode(&doc))
	routes := []string{"GET /console/app.js", "GET /debug/pprof/cmdline", "GET /no/such/path", "GET /v1/export/{partition}?bucket={bucket}", "GET /v1/standby?confirm=true"}
	for _, path := range slices.Sorted(maps.Keys(doc.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(doc.Paths[path])) {
			routes = append(routes, strings.ToUpper(method)+" "+path)
		}
	}
	fill := strings.NewReplacer("{bucket}", "default", "{key}", "k", "{partition}", "0", "{service}", "kv", "{name}", "nobody")
	var rows []accessRow
	for _, route := range routes {
		method, path, _ := strings.Cut(fill.Replace(route), " ")
		if method != http.MethodGet && !strings.HasPrefix(path, "/v1/kv/") {
			path += "?unknown" // refused after the access check, so the cluster stays as it is
		}
		rows = append(rows, accessRow{"http " + route, func(who *caller) wire.Code {
			return map[int]wire.Code{401: wire.Unauthenticated, 403: wire.Forbidden}[who.status(method, path)]
		}})
	}
	return rows
}

func respRows(t *testing.T, c *testcluster.Cluster, root *caller) []accessRow {
	commands, err := root.redis().Command(t.Context()).Result()
	c.Must(err)
	var rows []accessRow
	for _, name := range slices.Sorted(maps.Keys(commands)) {
		arity := int(commands[name].Arity)
		args := append([]any{name}, slices.Repeat([]any{"0"}, max(arity, -arity)-1)...)
		rows = append(rows, accessRow{"resp " + strings.ToUpper(name), func(who *caller) wire.Code {
			conn := who.redis()
			defer conn.Close()
			switch err := conn.Do(t.Context(), args...).Err(); {
			case redis.HasErrorPrefix(err, "NOAUTH"):
				return wire.Unauthenticated
			case redis.HasErrorPrefix(err, "NOPERM"):
				return wire.Forbidden
			case err != nil && !redis.HasErrorPrefix(err, ""):
				t.Errorf("%s as %s: %v", name, who.name, err)
			}
			return wire.OK
		}})
	}
	return rows
}

func wireRows(t *testing.T, c *testcluster.Cluster) []accessRow {
	source, err := os.ReadFile("../../dataplane/wire/message.go")
	c.Must(err)
	call := func(body []byte) []byte {
		return wire.AppendCall(nil, &wire.Call{Bucket: "default", Key: []byte("k"), Body: body})
	}
	bodies := map[wire.Op][]byte{
		wire.OpCommand: call(codec.AppendCommand(nil, &codec.Command{Op: codec.OpDelete})),
		wire.OpQuery:   call([]byte{byte(codec.QueryGet)}),
		wire.OpAwait:   call([]byte{byte(codec.QueryGet)}),
		wire.OpCover:   wire.AppendCoverRequest(nil, &wire.CoverRequest{Body: codec.AppendCover(nil, &codec.Cover{Op: codec.CoverKeys, Bucket: "default"})}),
	}
	var rows []accessRow
	for _, m := range regexp.MustCompile(`(Op\w+) +Op = (\d+)`).FindAllStringSubmatch(string(source), -1) {
		var op wire.Op
		_, err := fmt.Sscan(m[2], &op)
		c.Must(err)
		services := []string{""}
		if bodies[op] != nil {
			services = []string{"kv", "notes"}
		}
		for _, service := range services {
			rows = append(rows, accessRow{"node " + m[1] + " " + service, func(who *caller) wire.Code {
				return who.frame(wire.Header{Kind: wire.KindRequest, Op: op, Service: wire.ServiceID(service)}, bodies[op])
			}})
		}
	}
	if len(rows) == 0 {
		t.Fatal("no operations found in the source of package wire")
	}
	return rows
}

// Only nodes may restore records, also if their encoding begins and ends like the command of a watcher.
func TestClientCannotRestoreAsAWatcher(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		writes := make([]storage.Write, codec.OpFeed)
		for i := range writes {
			writes[i].Key, writes[i].Record.Value = codec.RecordKey("other", []byte{byte(i)}), []byte{0, byte(codec.OpFeed)}
		}
		call := wire.Call{Bucket: "default", Flags: wire.CallRestore, Body: storage.AppendWrites(nil, writes)}
		h := wire.Header{Kind: wire.KindRequest, Op: wire.OpCommand, Service: wire.ServiceID(codec.Service)}
		if code := addUser(t, c, "writer", "write", "default").frame(h, wire.AppendCall(nil, &call)); code != wire.BadRequest {
			t.Errorf("the answer is %v, want bad_request", code)
		}
	})
}
