package redisclients

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// threeNodes runs a cluster and returns where its nodes speak Redis' protocol.
func threeNodes(t *testing.T) (addrs []string) {
	t.Helper()
	for _, n := range ringcoretest.Start(t, 3, ringcore.Config{Storage: "memory", Buckets: "exact"}).Nodes() {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- kv.ServeRESP(ctx, ln, n.KV(), kv.RESPConfig{}) }()
		t.Cleanup(func() {
			stop()
			if err := <-done; err != nil {
				t.Errorf("serve: %v", err)
			}
		})
		addrs = append(addrs, ln.Addr().String())
	}
	return addrs
}

// The clients that people have work as they come, with their retries on. .ci/run installs them.
func TestRedisClients(t *testing.T) {
	testenv.Slow(t)
	addrs := threeNodes(t)
	urls := []string{"redis://" + addrs[0], "redis://" + addrs[1]}
	t.Run("go-redis", func(t *testing.T) { goRedis(t, addrs) })
	t.Run("contention", func(t *testing.T) { contention(t, addrs) })
	t.Run("redis-cli", func(t *testing.T) { redisCLI(t, addrs[2]) })
	t.Run("redis-benchmark", func(t *testing.T) {
		_, port, _ := net.SplitHostPort(addrs[1])
		out := runClient(t, "", nil, "redis-benchmark", "-p", port, "-t", "ping,set,get,incr,mset,hset", "-n", strconv.Itoa(testenv.Size(2000, 200)), "--csv")
		for _, test := range []string{"PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "HSET", "MSET (10 keys)"} {
			if !strings.Contains(out, `"`+test+`","`) {
				t.Errorf("there is no %s in %s", test, out)
			}
		}
	})
	t.Run("redis-py", func(t *testing.T) {
		python := ""
		for _, p := range []string{"python3", "/usr/bin/python3"} { // Debian's packages are for its own
			if exec.Command(p, "-c", "import redis").Run() == nil {
				python = p
			}
		}
		if python == "" {
			t.Skip("there is no redis-py: install python3-redis")
		}
		runClient(t, "", nil, python, append([]string{"testdata/clients/redis-py.py"}, urls...)...)
	})
	t.Run("django", func(t *testing.T) {
		if exec.Command("/usr/bin/python3", "-c", "import django_redis").Run() != nil {
			t.Skip("there is no Django: install python3-django-redis")
		}
		runClient(t, "", nil, "/usr/bin/python3", "testdata/clients/django-cache.py", urls[0])
	})
	t.Run("laravel", func(t *testing.T) {
		if exec.Command("php", "-r", "new Redis; require 'Illuminate/Cache/autoload.php'; require 'Illuminate/Redis/autoload.php';").Run() != nil {
			t.Skip("there is no Laravel: install php-cli, php-redis, php-illuminate-cache and php-illuminate-redis")
		}
		runClient(t, "", nil, "php", "testdata/clients/laravel-cache.php", urls[0])
	})
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	modules := []string{"NODE_PATH=" + filepath.Join(cache, "ringcore-ci", "node", "node_modules") + ":" + os.Getenv("NODE_PATH")}
	for module, script := range map[string]string{"redis": "node-redis.js", "ioredis": "ioredis.js"} {
		t.Run(script, func(t *testing.T) {
			look := exec.Command("node", "-e", "require('"+module+"')")
			look.Env = append(os.Environ(), modules...)
			if err := look.Run(); err != nil {
				t.Skipf("there is no %s for Node.js: npm install --prefix %s redis ioredis", module, filepath.Join(cache, "ringcore-ci", "node"))
			}
			runClient(t, "", modules, "node", append([]string{"testdata/clients/" + script}, urls...)...)
		})
	}
}

// runClient runs a program that must succeed, and returns what it prints.
func runClient(t *testing.T, in string, env []string, name string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil {
		t.Skipf("there is no %s", name)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin, cmd.Env = strings.NewReader(in), append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil || strings.Contains(string(out), "ERR") {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func redisCLI(t *testing.T, addr string) {
	_, port, _ := net.SplitHostPort(addr)
	cli := func(in string, args ...string) string {
		t.Helper()
		return runClient(t, in, nil, "redis-cli", append([]string{"-p", port}, args...)...)
	}
	var many strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&many, "SET cli:%d %s\r\n", i, strings.Repeat("x", 1+i%100))
	}
	many.WriteString("SET cli:big " + strings.Repeat("x", 5000) + "\r\n")
	if out := cli(many.String(), "-n", "7", "--pipe"); !strings.Contains(out, "errors: 0, replies: 3001") {
		t.Errorf("--pipe: %s", out)
	}
	if n := strings.Count(cli("", "-n", "7", "--scan", "--pattern", "cli:*"), "cli:"); n != 3001 {
		t.Errorf("--scan: %d keys", n)
	}
	if out := cli("", "-n", "7", "--bigkeys"); !strings.Contains(out, "Sampled 3001 keys") || !strings.Contains(out, `Biggest string found '"cli:big"' has 5000 bytes`) {
		t.Errorf("--bigkeys: %s", out)
	}
	cli("HSET cli:hash a 1 b 2\n", "-n", "8")
	if out := cli("", "-n", "8", "--bigkeys"); !strings.Contains(out, `hash found '"cli:hash"' has 2 fields`) {
		t.Errorf("--bigkeys: %s", out)
	}
	if out := cli("MULTI\nSET cli:tx 1\nGET cli:tx\nEXEC\n"); out != "OK\nQUEUED\nQUEUED\nOK\n1\n" {
		t.Errorf("typed by hand: %q", out)
	}
}

func goRedis(t *testing.T, addrs []string) {
	ctx := t.Context()
	var c []*redis.Client
	for _, addr := range addrs {
		r := redis.NewClient(&redis.Options{Addr: addr})
		t.Cleanup(func() { _ = r.Close() })
		c = append(c, r)
	}
	if ok, err := c[0].SetNX(ctx, "go:lock", "me", time.Minute).Result(); !ok || err != nil {
		t.Errorf("set nx: %v, %v", ok, err)
	}
	if ok, err := c[1].SetNX(ctx, "go:lock", "you", time.Minute).Result(); ok || err != nil {
		t.Errorf("set nx again: %v, %v", ok, err)
	}
	if got, err := c[2].GetDel(ctx, "go:lock").Result(); got != "me" || err != nil {
		t.Errorf("getdel: %q, %v", got, err)
	}
	for name, run := range map[string]func(context.Context, func(redis.Pipeliner) error) ([]redis.Cmder, error){"tx": c[0].TxPipelined, "pipe": c[1].Pipelined} {
		cmds, err := run(ctx, func(p redis.Pipeliner) error {
			for i := range 100 {
				p.Set(ctx, fmt.Sprintf("go:%s:%d", name, i), i, 0)
				p.Get(ctx, fmt.Sprintf("go:%s:%d", name, i))
			}
			return nil
		})
		if err != nil || len(cmds) != 200 || cmds[199].(*redis.StringCmd).Val() != "99" {
			t.Errorf("%s: %d answers, %v", name, len(cmds), err)
		}
	}
}

// contention races clients of all nodes for the same locks, tickets and counters.
func contention(t *testing.T, addrs []string) {
	const rounds = 20
	ctx := t.Context()
	var locks, tickets atomic.Int64
	var wg sync.WaitGroup
	var clients []*redis.Client
	for _, addr := range addrs {
		clients = append(clients, redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: time.Minute}))
	}
	for i := range rounds {
		clients[0].Set(ctx, fmt.Sprint("ticket", i), "x", 0)
	}
	add := redis.NewScript("return redis.call('set', KEYS[1], (redis.call('get', KEYS[1]) or 0) + 1)")
	watched := func(tx *redis.Tx) error {
		n, _ := tx.Get(ctx, "watched").Int()
		_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Set(ctx, "watched", n+1, 0)
			return p.Incr(ctx, "commits").Err()
		})
		return err
	}
	for _, c := range clients {
		defer c.Close()
		wg.Go(func() {
			for i := range rounds {
				if c.SetNX(ctx, fmt.Sprint("lock", i), "x", time.Hour).Val() {
					locks.Add(1)
				}
				tickets.Add(int64(len(c.GetDel(ctx, fmt.Sprint("ticket", i)).Val())))
				var err error = redis.TxFailedErr
				for errors.Is(err, redis.TxFailedErr) {
					err = c.Watch(ctx, watched, "watched")
				}
				if err := errors.Join(err, c.Incr(ctx, "counted").Err(), add.Run(ctx, c, []string{"scripted"}).Err()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	counts := clients[0].MGet(ctx, "counted", "scripted", "watched", "commits").Val()
	if locks.Load() != rounds || tickets.Load() != rounds || fmt.Sprint(counts) != "[60 60 60 60]" {
		t.Errorf("%d locks and %d tickets of %d, counters %v", locks.Load(), tickets.Load(), rounds, counts)
	}
}
