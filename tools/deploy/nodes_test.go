package deploy

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	"sigs.k8s.io/yaml"
)

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func parse[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// objects returns those of a kind in kubernetes.yaml.
func objects[T any](t *testing.T, kind string) (all []T) {
	for doc := range strings.SplitSeq(read(t, "kubernetes.yaml"), "\n---\n") {
		if strings.Contains(doc, "\nkind: "+kind+"\n") {
			all = append(all, parse[T](t, doc))
		}
	}
	return all
}

type composeService struct {
	Environment map[string]string
	Ports       []string
	Healthcheck struct{ Test []string }
}

func composeNodes(t *testing.T) []composeService {
	all := parse[struct{ Services map[string]composeService }](t, read(t, "compose.yaml")).Services
	return []composeService{all["n1"], all["n2"], all["n3"]}
}

// environments returns those of the three nodes of each file.
func environments(t *testing.T) map[string][]map[string]string {
	all := map[string][]map[string]string{}
	for _, node := range composeNodes(t) {
		all["compose.yaml"] = append(all["compose.yaml"], node.Environment)
	}
	for _, pod := range []string{"ringcore-0", "ringcore-1", "ringcore-2"} {
		env := map[string]string{}
		for _, v := range objects[apps.StatefulSet](t, "StatefulSet")[0].Spec.Template.Spec.Containers[0].Env {
			env[v.Name] = strings.ReplaceAll(v.Value, "$(RINGCORE_NAME)", pod)
		}
		all["kubernetes.yaml"] = append(all["kubernetes.yaml"], env)
	}
	return all
}

func TestNoNodeFoundsACluster(t *testing.T) {
	for file, nodes := range environments(t) {
		var seeds []string
		for _, env := range nodes {
			seeds = append(seeds, env["RINGCORE_ADVERTISE"]+":7400")
		}
		for i, env := range nodes {
			if env["RINGCORE_JOIN"] != strings.Join(seeds, ",") {
				t.Errorf("%s: %s joins %q, want all of %v", file, seeds[i], env["RINGCORE_JOIN"], seeds)
			}
		}
		if regexp.MustCompile(`(?m)^[^#\n]*cluster\W+init`).MatchString(read(t, file)) {
			t.Errorf("%s runs cluster init", file)
		}
	}
}

func TestStoppingNodesOutlastALoadBalancer(t *testing.T) {
	const needed = 7 * time.Second // three checks at intervals of two seconds, and a second to act
	all := environments(t)
	unit := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^Environment=(\w+)=(.*)`).FindAllStringSubmatch(read(t, "ringcore.service"), -1) {
		unit[m[1]] = m[2]
	}
	all["ringcore.service"] = []map[string]string{unit}
	for file, nodes := range all {
		for _, env := range nodes {
			if delay, _ := time.ParseDuration(env["RINGCORE_SHUTDOWN_DELAY"]); delay <= needed {
				t.Errorf("%s: the shutdown delay is %s", file, delay)
			}
		}
	}
}

func TestComposeHealthIsReadiness(t *testing.T) {
	for _, node := range composeNodes(t) {
		if node.Environment["RINGCORE_PING_READY"] != "true" {
			t.Error("up --wait would not wait for a node to catch up")
		}
		if !slices.Equal(node.Healthcheck.Test, []string{"CMD", "/usr/bin/ringcore", "ping"}) {
			t.Errorf("the image of an older release may not know the check %q", node.Healthcheck.Test)
		}
	}
}

func TestOwnHandlerIsClosedUntilOpened(t *testing.T) {
	for file, nodes := range environments(t) {
		for _, env := range nodes {
			if env["RINGCORE_LISTEN"] != "127.0.0.1:7404" {
				t.Errorf("%s: a program listens at %q", file, env["RINGCORE_LISTEN"])
			}
		}
	}
	for _, node := range composeNodes(t) {
		if !slices.ContainsFunc(node.Ports, func(p string) bool { return strings.HasSuffix(p, ":7404") }) {
			t.Errorf("Compose publishes only %v", node.Ports)
		}
	}
	isPublic := func(s core.Service) bool { return len(s.Spec.Ports) == 1 && s.Spec.Ports[0].Port == 7404 }
	if !slices.ContainsFunc(objects[core.Service](t, "Service"), isPublic) {
		t.Error("no Service has the end users' port, and only that")
	}
	var open []int
	for _, rule := range objects[networking.NetworkPolicy](t, "NetworkPolicy")[0].Spec.Ingress {
		for _, p := range rule.Ports {
			if len(rule.From) == 0 {
				open = append(open, p.Port.IntValue())
			}
		}
	}
	if len(open) > 0 {
		t.Errorf("the ports that are open to all are %v", open)
	}
}
