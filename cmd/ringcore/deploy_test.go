package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestDeployNamesWhatThereIs: the files of deploy/ set environment variables that are settings,
// and call commands with flags that there are.
func TestDeployNamesWhatThereIs(t *testing.T) {
	variables := []string{"RINGCORE_ENDPOINT", "RINGCORE_CONFIG"}
	for _, name := range startNames {
		variables = append(variables, envOf(name))
	}
	root := (&app{}).rootCommand()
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
			if v == envOf("insecure") {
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
	p := startProcess(t, "n1", "--partitions", "8")
	for range 2 {
		if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	p.awaitExit(0)
}

// TestComposeCertificates runs the commands of compose.yaml without containers, with a directory
// for each volume, and a node with the certificates that they make.
func TestComposeCertificates(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join("..", "..", "deploy", "compose.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Services map[string]struct {
			Entrypoint, Volumes []string
			Environment         map[string]string
			Healthcheck         struct{ Test []string }
		}
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	volumes := t.TempDir()
	in := func(service string, args ...string) []string {
		s := file.Services[service]
		args = append(slices.Clone(args), "--certs-dir", s.Environment[envOf("certs-dir")])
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
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "8")
	n2 := startProcess(t, "n2", "--join", n1.addr, "--drain-timeout", "15s")
	n2.stop()
	if members := n1.ok("cluster", "members"); !strings.Contains(members, "draining") {
		t.Errorf("n2 stopped without a drain:\n%s", members)
	}
}
