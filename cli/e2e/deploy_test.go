package e2e

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/cli/internal/serve"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestDeployNamesWhatThereIs: the files of deploy/ set environment variables that are settings,
// and call commands with flags that there are.
func TestDeployNamesWhatThereIs(t *testing.T) {
	variables := []string{"RINGCORE_ENDPOINT", "RINGCORE_CONFIG", "RINGCORE_PING_READY", "RINGCORE_LISTEN"} // the last is a setting of programs that listen
	for _, name := range serve.StartNames {
		variables = append(variables, base.EnvOf(name))
	}
	root := commands.Root(&base.App{})
	variable, command := regexp.MustCompile(`\bRINGCORE_[A-Z_]+\b`), regexp.MustCompile(`/usr/bin/ringcore((?: [a-z0-9/-][^ \n]*)+)`)
	files, err := filepath.Glob(filepath.Join("..", "..", "deploy", "*"))
	if err != nil || len(files) < 6 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	commands := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // a folder
		}
		for _, v := range variable.FindAllString(string(text), -1) {
			if !slices.Contains(variables, v) {
				t.Errorf("%s sets %s, which is no setting", file, v)
			}
			if v == base.EnvOf("insecure") {
				t.Errorf("%s allows plain text", file)
			}
		}
		calls := strings.NewReplacer(`", "`, " ", `"]`, "", `"`, "").Replace(string(text)) // as JSON lists have them
		for _, call := range command.FindAllStringSubmatch(calls, -1) {
			words := strings.Fields(call[1])
			cmd, _, err := root.Find(words)
			if err != nil || cmd.HasSubCommands() {
				t.Errorf("%s calls ringcore%s: %v", file, call[1], err)
				continue
			}
			commands++
			if err := cmd.ParseFlags(words); err != nil {
				t.Errorf("%s calls ringcore%s: %v", file, call[1], err)
			}
		}
	}
	if commands < 4 {
		t.Errorf("%d calls were found", commands)
	}
}

// TestDeployIsYAML: every document can be read, and those of Kubernetes say what they are.
func TestDeployIsYAML(t *testing.T) {
	kinds := map[string]int{}
	for _, name := range []string{"compose.yaml", "kubernetes.yaml"} {
		file, err := os.Open(filepath.Join("..", "..", "deploy", name))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = file.Close() }()
		for d := yaml.NewDecoder(file); ; {
			var doc map[string]any
			err := d.Decode(&doc)
			if err != nil {
				if err.Error() != "EOF" {
					t.Errorf("%s: %v", name, err)
				}
				break
			}
			if kind, ok := doc["kind"].(string); ok && doc["apiVersion"] != nil && doc["metadata"] != nil {
				kinds[kind]++
			}
		}
	}
	for _, kind := range []string{"Service", "StatefulSet", "PodDisruptionBudget", "NetworkPolicy"} {
		if kinds[kind] == 0 {
			t.Errorf("there is no %s", kind)
		}
	}
}

// A service manager may send SIGTERM after a stop command has done so, and a terminal's Ctrl-C
// may reach the node directly and through a program that passes it on: it stops in order.
func TestStopSignalMayComeTwice(t *testing.T) {
	testenv.Slow(t)
	p := startProcess(t, "n1", "--partitions", "8")
	for range 2 {
		if err := p.proc.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	p.awaitExit(0)
}

// TestComposeCertificates runs the commands of compose.yaml without containers, with a directory
// for each volume, and a node with the certificates that they make.
func TestComposeCertificates(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var file struct {
		Services map[string]struct {
			Entrypoint, Volumes []string
			Environment         map[string]string
			Healthcheck         struct{ Test []string }
		}
	}
	if err := yaml.Unmarshal([]byte(deployFile(t, "compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	volumes := t.TempDir()
	in := func(service string, args ...string) []string {
		s := file.Services[service]
		args = append(slices.Clone(args), "--certs-dir", s.Environment[base.EnvOf("certs-dir")])
		for _, v := range s.Volumes {
			mount := strings.Split(v, ":")
			if i := slices.Index(args, mount[1]); i >= 0 {
				args[i] = filepath.Join(volumes, mount[0])
			}
		}
		return args
	}
	for range 2 { // every "up" runs them
		for _, name := range []string{"authority", "node-cert", "probe-cert"} {
			(&process{t: t, http: freeAddr(t)}).ok(in(name, file.Services[name].Entrypoint[1:]...)...)
		}
	}
	n1 := startProcess(t, "n1", in("n1", "--partitions", "8")...)
	n1.ok(in("n1", file.Services["n1"].Healthcheck.Test[2:]...)...)
	n1.ok(in("admin", "user", "add", "app", "--role", "write")...)
}

// With --drain-timeout, SIGTERM is enough for the others to learn that a node is stopping.
func TestStopSignalDrains(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "8")
	n2 := startProcess(t, "n2", "--join", n1.addr, "--drain-timeout", "15s")
	n2.stop()
	if members := n1.ok("cluster", "members"); !strings.Contains(members, "draining") {
		t.Errorf("n2 stopped without a drain:\n%s", members)
	}
}

func deployFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Go ends with one status after a panic, a fatal error and SIGQUIT.
func TestSupervisorsRestartACrashedNode(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := startProcess(t, "n1", "--partitions", "8")
	if err := p.proc.Signal(syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	<-p.proc.Exited()
	unit := deployFile(t, "ringcore.service")
	final := strings.Fields(regexp.MustCompile(`(?m)^RestartPreventExitStatus=(.*)`).FindStringSubmatch(unit)[1])
	if crashed := strconv.Itoa(p.proc.Cmd.ProcessState.ExitCode()); slices.Contains(final, crashed) || !slices.Contains(final, strconv.Itoa(base.ExitRefused)) {
		t.Errorf("systemd gives up after the statuses %v; a crash has %s, a refusal %d", final, crashed, base.ExitRefused)
	}
	if !strings.Contains(unit, "\nStartLimitIntervalSec=0\n") {
		t.Error("systemd gives up after a few restarts")
	}
	var compose struct {
		Services map[string]struct{ Restart string }
	}
	if err := yaml.Unmarshal([]byte(deployFile(t, "compose.yaml")), &compose); err != nil {
		t.Fatal(err)
	}
	for _, node := range []string{"n1", "n2", "n3"} {
		if policy := compose.Services[node].Restart; policy != "unless-stopped" {
			t.Errorf("%s has the policy %q, and is not started when Docker restarts", node, policy)
		}
	}
}

// container is one of the pods of kubernetes.yaml.
type container struct {
	Name       string
	WorkingDir string `yaml:"workingDir"`
	Command    []string
	Env        []struct{ Name, Value string }
}

func podContainers(t *testing.T) (all []container) {
	for d := yaml.NewDecoder(strings.NewReader(deployFile(t, "kubernetes.yaml"))); all == nil; {
		var doc struct {
			Spec struct {
				Template struct {
					Spec struct {
						Init       []container `yaml:"initContainers"`
						Containers []container
					}
				}
			}
		}
		if err := d.Decode(&doc); err != nil {
			t.Fatal(err)
		}
		all = append(doc.Spec.Template.Spec.Init, doc.Spec.Template.Spec.Containers...)
	}
	return all
}

// OpenSSL, and with it curl and redis-cli, is stricter about wildcards than Go.
func TestKubernetesCertificateSuitsOpenSSL(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip(err)
	}
	dir, cli := t.TempDir(), &process{t: t, http: freeAddr(t)}
	hosts := regexp.MustCompile(`certs node .* --out node (.*)`).FindStringSubmatch(deployFile(t, "kubernetes.yaml"))[1]
	cli.ok("certs", "init", "--certs-dir", dir)
	cli.ok(append([]string{"certs", "node", "--certs-dir", dir}, strings.Fields(strings.ReplaceAll(hosts, "'", ""))...)...)
	names := []string{"ringcore-client", "ringcore-client.default.svc"}
	for _, c := range podContainers(t) {
		for _, v := range c.Env {
			if v.Name == base.EnvOf("advertise") {
				names = append(names, strings.NewReplacer("$(RINGCORE_NAME)", "ringcore-7", "$(NAMESPACE)", "default").Replace(v.Value))
			}
		}
	}
	for _, name := range names {
		verify := exec.Command("openssl", "verify", "-CAfile", filepath.Join(dir, "ca.crt"), "-verify_hostname", name, filepath.Join(dir, "node.crt"))
		if out, err := verify.CombinedOutput(); err != nil || len(names) != 3 {
			t.Errorf("%s of %v: %s", name, names, out)
		}
	}
}

// After a shrink, a pod of a larger StatefulSet gets the volume of a node that has left.
func TestKubernetesPodJoinsOnAKeptVolume(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "8", "--replicas", "1")
	volume := t.TempDir()
	startPod := func() *process {
		for _, c := range podContainers(t) {
			if c.WorkingDir != "/data" {
				continue
			}
			script := exec.Command(c.Command[0], c.Command[1:]...)
			script.Dir = volume
			if out, err := script.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", c.Name, err, out)
			}
		}
		return startProcess(t, "n2", "--data-dir", volume, "--join", n1.addr)
	}
	startPod().stop()
	n2 := startPod() // a member keeps its identity, or its name would be refused
	settle(t, n1, n2)
	n1.ok("cluster", "leave", "n2", "--commit")
	n2.awaitExit(0)
	settle(t, n1, startPod())
}

// The build's context is the whole checkout, in which the docs have people make certificates and run nodes.
func TestDockerBuildGetsSourcesAndNoSecrets(t *testing.T) {
	patterns := regexp.MustCompile(`(?m)^[^#\n].*`).FindAllString(deployFile(t, "../.dockerignore"), -1)
	ignored := func(file string) bool {
		for ; file != "."; file = path.Dir(file) {
			for _, pattern := range patterns {
				name := file
				if rest, anywhere := strings.CutPrefix(pattern, "**/"); anywhere {
					pattern, name = rest, path.Base(file)
				}
				if match, _ := path.Match(pattern, name); match {
					return true
				}
			}
		}
		return false
	}
	for _, secret := range []string{"certs/ca.key", "node/node.key", "deploy/x/client.key", "certs/admin.token", "n1/clusters/c/state.json"} {
		if !ignored(secret) {
			t.Errorf("%s enters the build", secret)
		}
	}
	err := fs.WalkDir(os.DirFS(filepath.Join("..", "..")), ".", func(file string, _ fs.DirEntry, err error) error {
		if (path.Ext(file) == ".go" || strings.HasPrefix(file, "admin/")) && ignored(file) {
			t.Errorf("%s is left out of the build", file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
