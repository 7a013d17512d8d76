package e2e

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/serve"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// secureDev is a running `ringcore dev --secure`.
type secureDev struct {
	base  int
	certs string // as dev has made them
	trust string // has only ca.crt
}

func (d *secureDev) addr(offset int) string { return fmt.Sprint("127.0.0.1:", d.base+offset) }

// runCLI runs the command line with one more environment variable, and returns stdout and stderr.
func (d *secureDev) cli(t *testing.T, env string, wantExit int, args ...string) (stdout, stderr string) {
	t.Helper()
	vars := map[string]string{"RINGCORE_ENDPOINT": d.addr(2), "RINGCORE_CERTS_DIR": d.trust, "RINGCORE_TIMEOUT": "1m"}
	name, value, _ := strings.Cut(env, "=")
	vars[name] = value
	var out, notes strings.Builder
	if exit := runWith(t.Context(), args, base.Streams{In: strings.NewReader(""), Out: &out, Err: &notes}, func(k string) string { return vars[k] }); exit != wantExit {
		t.Errorf("%v: exit code %d, want %d\n%s", args, exit, wantExit, &notes)
	}
	return strings.TrimSpace(out.String()), notes.String()
}

func mustRead(t *testing.T, path ...string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Every kind of client puts and gets with the token that dev writes, and is refused without it.
func TestDevSecure(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	dir := t.TempDir()
	d := &secureDev{freePorts(t, 3*serve.PortStep), filepath.Join(dir, "certs"), t.TempDir()}
	stop := runDev(t, dir, d.base, "--secure", "--partitions", "8", "--timeout", "30s")
	token := string(bytes.TrimSpace(mustRead(t, d.certs, "admin.token")))
	if info, err := os.Stat(filepath.Join(d.certs, "admin.token")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("admin.token: %v, %v", info, err)
	}
	if err := os.WriteFile(filepath.Join(d.trust, "ca.crt"), mustRead(t, d.certs, "ca.crt"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Run("command line", func(t *testing.T) { d.tryCommandLine(t, token) })
	t.Run("users", func(t *testing.T) { d.tryUsers(t, "RINGCORE_TOKEN="+token) })
	t.Run("curl and redis-cli", func(t *testing.T) { d.tryTools(t, token) })
	t.Run("Go", func(t *testing.T) { d.tryGo(t, token) })
	t.Run("bundle", func(t *testing.T) { d.tryBundle(t, token) })
	stop()
	runDev(t, dir, d.base, "--secure")
	d.cli(t, "RINGCORE_TOKEN="+token, base.ExitOK, "user", "list")
}

func (d *secureDev) tryCommandLine(t *testing.T, token string) {
	saved := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(saved, []byte("\ufeff"+token+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	d.cli(t, "", base.ExitOK, "kv", "put", "cli", "v", "--token", token)
	for _, env := range []string{"RINGCORE_TOKEN=" + token, "RINGCORE_TOKEN_FILE=" + saved, "RINGCORE_CERTS_DIR=" + d.certs} {
		if got, _ := d.cli(t, env, base.ExitOK, "kv", "get", "cli"); got != "v" {
			t.Errorf("with %s: %q", env, got)
		}
	}
	d.cli(t, "", base.ExitRefused, "kv", "put", "cli", "w")
	d.cli(t, "", base.ExitRefused, "kv", "get", "cli")
	d.cli(t, "RINGCORE_CERTS_DIR="+d.certs, base.ExitRefused, "kv", "get", "cli", "--token", "wrong")
	_, first := d.cli(t, "RINGCORE_TOKEN_FILE="+token, base.ExitUsage, "ping")
	_, second := d.cli(t, "", base.ExitUsage, "--token", token, "kv", "put", "k", "-5")
	shown, _ := d.cli(t, "RINGCORE_TOKEN="+token, base.ExitOK, "config", "show")
	if said := first + second + shown; strings.Contains(said, token) {
		t.Errorf("the token is repeated:\n%s", said)
	}
}

func (d *secureDev) tryUsers(t *testing.T, asAdmin string) {
	first, _ := d.cli(t, asAdmin, base.ExitOK, "user", "add", "shop", "--role", "write", "--bucket", "carts", "--bucket", "a,b")
	d.cli(t, asAdmin, base.ExitRefused, "user", "add", "shop", "--role", "read")
	d.cli(t, asAdmin, base.ExitUsage, "user", "add", "x", "--role", "read", "--bucket", "") // an empty variable must not grant all
	d.cli(t, asAdmin, base.ExitUsage, "user", "add", "x")
	d.cli(t, asAdmin, base.ExitFailed, "user", "rotate", "x")
	d.cli(t, "", base.ExitOK, "--token", first, "kv", "put", "--bucket", "a,b", "k", "v")
	d.cli(t, "", base.ExitOK, "--token", first, "kv", "export", "--bucket", "a,b")
	d.cli(t, "", base.ExitRefused, "--token", first, "kv", "put", "k", "v")
	d.cli(t, "", base.ExitRefused, "--token", first, "user", "list")
	second, _ := d.cli(t, asAdmin, base.ExitOK, "user", "rotate", "shop")
	d.cli(t, "", base.ExitRefused, "--token", first, "ping")
	d.cli(t, "", base.ExitOK, "--token", second, "ping")
	if list, _ := d.cli(t, asAdmin, base.ExitOK, "user", "list"); !strings.Contains(list, "carts") || strings.Contains(list, second) {
		t.Errorf("user list:\n%s", list)
	}
	d.cli(t, asAdmin, base.ExitOK, "user", "remove", "shop")
	d.cli(t, "", base.ExitRefused, "--token", second, "ping")
}

func (d *secureDev) tryTools(t *testing.T, token string) {
	curl := "curl -s --noproxy '*' -w ' %{http_code}' --cacert ca.crt https://" + d.addr(12) + "/v1/kv/default/curl "
	redisCLI := fmt.Sprint("redis-cli --tls --cacert ca.crt -p ", d.base+23, " ")
	bearer, user := "-H 'Authorization: Bearer "+token+"' ", "--user admin --pass "+token+" "
	for _, c := range [][2]string{
		{curl + "-X PUT -d value", " 401"},
		{curl + bearer + "-X PUT -d value", " 204"},
		{curl, " 401"},
		{curl + bearer, "value 200"},
		{redisCLI + "set resp value", "NOAUTH"},
		{redisCLI + user + "set resp value", "OK"},
		{redisCLI + "get resp", "NOAUTH"},
		{redisCLI + user + "-3 get resp", "value"},
	} {
		if _, err := exec.LookPath(strings.Fields(c[0])[0]); err != nil {
			t.Skip(err)
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", c[0])
		cmd.Dir = d.trust
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), c[1]) {
			t.Errorf("%s: %s, %v; want %s", c[0], out, err, c[1])
		}
	}
}

func (d *secureDev) tryGo(t *testing.T, token string) {
	ctx := t.Context()
	secure, err := client.LoadTLS(d.trust)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range []*goredis.Options{{}, {Username: "admin", Password: token}, {Password: token, Protocol: 2}} {
		o.Addr, o.TLSConfig, o.ReadTimeout = d.addr(3), secure, time.Minute
		r := goredis.NewClient(o)
		set, get := r.Set(ctx, "go-redis", "v", 0), r.Get(ctx, "go-redis")
		refused := goredis.HasErrorPrefix(set.Err(), "NOAUTH") && goredis.HasErrorPrefix(get.Err(), "NOAUTH")
		if served := set.Err() == nil && get.Val() == "v"; served != (o.Password != "") || refused == served {
			t.Errorf("go-redis as %q: %v; %v", o.Username, set, get)
		}
		_ = r.Close()
	}
	cfg := client.Config{Addrs: []string{d.addr(10)}, TLS: secure, Timeout: time.Minute}
	if _, err := client.Open(ctx, cfg); !errors.Is(err, client.ErrUnauthenticated) {
		t.Errorf("without a token: %v", err)
	}
	cfg.Token = token
	c, err := client.Open(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Put(ctx, "b", []byte("k"), []byte("v"), client.WriteOptions{}); err != nil {
		t.Error(err)
	}
	if obj, err := c.Get(ctx, "b", []byte("k"), client.ReadOptions{}); err != nil || string(obj.Value) != "v" {
		t.Errorf("get: %q, %v", obj.Value, err)
	}
}

func (d *secureDev) tryBundle(t *testing.T, token string) {
	file := filepath.Join(t.TempDir(), "b.tar.gz")
	d.cli(t, "RINGCORE_TOKEN="+token, base.ExitOK, "debug", "bundle", "--file", file)
	zip, err := gzip.NewReader(bytes.NewReader(mustRead(t, file)))
	if err != nil {
		t.Fatal(err)
	}
	all, err := io.ReadAll(zip)
	if err != nil || !bytes.Contains(all, []byte("n3/heap.pprof")) {
		t.Errorf("the bundle lacks n3's profile: %v", err)
	}
	for _, secret := range []string{token, "token_hash", `"gossip_key"`, "PRIVATE KEY"} {
		if bytes.Contains(all, []byte(secret)) {
			t.Errorf("the bundle has %s", secret)
		}
	}
}

// Neither an endpoint nor an address that a member claims gets the token without being verified.
func TestTokenGoesOnlyToVerifiedNodes(t *testing.T) {
	t.Parallel()
	mock := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Errorf("%s got the token", r.URL)
		}
		fmt.Fprintf(w, `[{"name":"n1","http":%q}]`, r.Host)
	})
	plain, foreign := httptest.NewServer(mock), httptest.NewUnstartedServer(mock)
	foreign.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	foreign.StartTLS()
	defer plain.Close()
	defer foreign.Close()
	d := &secureDev{trust: t.TempDir()}
	if err := certs.Init(d.trust); err != nil {
		t.Fatal(err)
	}
	bundle := []string{"debug", "bundle", "--token", "secret", "--file", filepath.Join(t.TempDir(), "b.tar.gz"), "--endpoint"}
	d.cli(t, "", base.ExitUnreachable, append(bundle, foreign.URL)...)
	d.cli(t, "RINGCORE_CERTS_DIR=", base.ExitOK, append(bundle, plain.URL)...)
}

func TestUserOfAnUnknownServiceGetsANote(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, _ *testcluster.Cluster, rc operator) {
		_, said, code := rc.run("user", "add", "shop", "--role", "read", "--service", "kv", "--service", "lost")
		if code != base.ExitOK || !strings.Contains(said, `no service "lost"`) || strings.Contains(said, `"kv"`) {
			t.Errorf("it ends with %d, and says: %s", code, said)
		}
	})
}
