package proxied

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/launch"
)

const nodeCount = 3

// nginxHead keeps nginx in the foreground, and its files in the test's folder.
const nginxHead = `
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
	access_log off;
	client_body_temp_path body;
	proxy_temp_path proxy;
	fastcgi_temp_path fastcgi;
	uwsgi_temp_path uwsgi;
	scgi_temp_path scgi;
	ssl_protocols TLSv1.3;
	ssl_certificate certs/node.crt;
	ssl_certificate_key certs/node.key;
	proxy_ssl_protocols TLSv1.3;
`

// nginxConfig has the settings that docs/services/workers.md asks for, and ends whatever is idle for 30 s.
const nginxConfig = nginxHead + `
	upstream nodes {
		server HOST:7402 max_fails=0;
		server HOST:7412 max_fails=0;
		server HOST:7422 max_fails=0;
		keepalive 16;
		keepalive_timeout 30s;
	}
	server {
		listen HOST:7443 ssl;
		client_max_body_size 4m;
		keepalive_timeout 30s;
		location / {
			proxy_pass https://nodes;
			proxy_ssl_verify on;
			proxy_ssl_trusted_certificate certs/ca.crt;
			proxy_http_version 1.1;
			proxy_set_header Connection "";
			proxy_read_timeout 30s;
		}
	}
}
`

// site is the processes of a test, which all run in dir.
type site struct {
	t     *testing.T
	dir   string
	host  string // an address of loopback that only this test uses, so that its ports can be fixed
	token string // of the role worker
	nodes [nodeCount]*launch.Process
	flags []string // that the nodes get when they start next
	release
}

// release says which programs are those of another release.
type release struct {
	programs map[string]string // by role, the test's binary of that release
	example  string            // its folder with worker.py
}

// installed returns the path of a program, and skips the test if there is none.
func installed(t *testing.T, program string) string {
	for _, name := range []string{program, "/usr/sbin/" + program} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skipf("there is no %s", program)
	return ""
}

// newSite starts three nodes.
func newSite(t *testing.T, other release) *site {
	pid := os.Getpid()
	s := &site{t: t, dir: t.TempDir(), release: other, host: net.IPv4(127, byte(64+pid>>16), byte(pid>>8), byte(pid)).String()}
	s.ringcore("certs", "init")
	s.ringcore("certs", "node", s.host, "nodes")
	s.write("trust/ca.crt", s.read("certs/ca.crt"))
	s.write("starts", "")
	for i := range s.nodes {
		s.startNode(i)
	}
	s.awaitHealthy()
	s.until("the role worker can be given", func() (err error) {
		s.token, err = s.tryRingcore("user", "add", "workers", "--role", "worker", "--service", "jobs")
		return err
	})
	return s
}

func (s *site) startNginx(config string) *launch.Process {
	s.write("nginx.conf", strings.ReplaceAll(config, "HOST", s.host))
	return s.start("nginx", exec.Command(installed(s.t, "nginx"), "-p", s.dir, "-e", "nginx.log", "-c", "nginx.conf"))
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) write(file, text string) {
	s.t.Helper()
	path := filepath.Join(s.dir, file)
	s.must(os.MkdirAll(filepath.Dir(path), 0o700))
	s.must(os.WriteFile(path, []byte(text), 0o600))
}

func (s *site) read(file string) string {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.dir, file))
	s.must(err)
	return string(text)
}

// until waits for a condition. Its limit only guards against a hang.
func (s *site) until(what string, ok func() error) {
	s.t.Helper()
	for began := time.Now(); ; time.Sleep(250 * time.Millisecond) {
		err := ok()
		if err == nil {
			return
		}
		if time.Since(began) > 2*time.Minute {
			s.t.Fatalf("waited in vain until %s: %v", what, err)
		}
	}
}

// child returns a command that runs this binary in a role of TestMain.
func (s *site) child(role string, args ...string) *exec.Cmd {
	self, err := os.Executable()
	s.must(err)
	cmd := exec.Command(cmp.Or(s.programs[role], self), args...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), childEnv+"="+role)
	return cmd
}

// start starts a process, which is killed at the end of the test. If that has failed, it shows the process's log.
func (s *site) start(name string, cmd *exec.Cmd) *launch.Process {
	s.t.Helper()
	cmd.Dir = s.dir
	p, err := launch.Start(cmd, launch.Options{})
	s.must(err)
	s.t.Cleanup(func() {
		p.Kill()
		if s.t.Failed() {
			s.t.Logf("%s has said:\n%s", name, p.Log.Tail(3000))
		}
	})
	return p
}

func (s *site) addr(node int) string { return fmt.Sprint(s.host, ":", 7400+10*node) }

func (s *site) startNode(i int) {
	s.t.Helper()
	name := fmt.Sprint("n", i+1)
	cmd := s.child("ringcore", "start", "--name", name, "--data-dir", name, "--addr", s.addr(i), "--certs-dir", "certs", "--drain-timeout", "15s", "--disk-low", "0")
	cmd.Args = append(cmd.Args, s.flags...)
	if i > 0 {
		cmd.Args = append(cmd.Args, "--join", s.addr(0))
	}
	s.nodes[i] = s.start(name, cmd)
	s.must(s.nodes[i].AwaitReadyWithin(time.Minute))
}

// tryRingcore runs the command line as an administrator.
func (s *site) tryRingcore(args ...string) (string, error) {
	var complaint strings.Builder
	cmd := s.child("ringcore", args...)
	cmd.Env = append(cmd.Env, "RINGCORE_CERTS_DIR=certs", "RINGCORE_ENDPOINT=https://"+s.host+":7402")
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %.2000s%s", strings.Join(args, " "), err, out, &complaint)
	}
	return strings.TrimSpace(string(out)), err
}

func (s *site) ringcore(args ...string) string {
	s.t.Helper()
	out, err := s.tryRingcore(args...)
	s.must(err)
	return out
}

func (s *site) awaitHealthy() {
	s.t.Helper()
	s.until("the cluster is healthy", func() error {
		out, err := s.tryRingcore("cluster", "status", "-o", "json")
		if err != nil {
			return err
		}
		var status admin.StatusView
		if err := json.Unmarshal([]byte(out), &status); err != nil {
			return err
		}
		if len(status.Members) < nodeCount || status.Moving.Active+status.Moving.Waiting > 0 || len(status.Needed) > 0 {
			return fmt.Errorf("it has not settled: %s", out)
		}
		return nil
	})
}

// deploy restarts the nodes one by one.
func (s *site) deploy() {
	s.t.Helper()
	for i := range s.nodes {
		s.restart(i)
	}
}

func (s *site) restart(node int) {
	s.t.Helper()
	s.must(s.nodes[node].Stop(syscall.SIGTERM))
	s.startNode(node)
	s.awaitHealthy()
}

func (s *site) proxy() string { return "https://" + s.host + ":7443" }

func (s *site) startGoWorker(queue string) *launch.Process {
	cmd := s.child("worker", s.proxy(), queue)
	cmd.Env = append(cmd.Env, "RINGCORE_TOKEN="+s.token)
	return s.start("the worker "+queue, cmd)
}

func (s *site) startPythonWorker(endpoint string) *launch.Process {
	example, err := filepath.Abs(cmp.Or(s.example, "../../examples/workers"))
	s.must(err)
	return s.start("the Python worker", foreignWorker(example, endpoint, s.token))
}
