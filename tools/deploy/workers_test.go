package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"
)

// scaledObject has the fields of KEDA's type that the manifest uses.
type scaledObject struct {
	APIVersion, Kind string
	Metadata         struct{ Name string }
	Spec             struct {
		ScaleTargetRef                   struct{ Name string }
		MinReplicaCount, MaxReplicaCount int
		Triggers                         []struct {
			Type     string
			Metadata struct{ ServerAddress, Query, Threshold, IgnoreNullValues string }
		}
	}
}

func workersManifest(t *testing.T) (d apps.Deployment, scaler scaledObject) {
	t.Helper()
	text, err := os.ReadFile("../../deploy/kubernetes-workers.yaml")
	if err != nil {
		t.Fatal(err)
	}
	first, second, _ := strings.Cut(string(text), "\n---\n")
	if err := yaml.UnmarshalStrict([]byte(first), &d); err != nil {
		t.Fatal(err)
	}
	if err := yaml.UnmarshalStrict([]byte(second), &scaler); err != nil || len(scaler.Spec.Triggers) != 1 {
		t.Fatalf("%+v, %v", scaler, err)
	}
	return d, scaler
}

// TestKubernetesWorkers: the network policy lets the workers in, the example's program has their flags, they have time to
// stop, and the autoscaler asks for as many as the tasks fill.
func TestKubernetesWorkers(t *testing.T) {
	d, scaler := workersManifest(t)
	pod, labels := d.Spec.Template.Spec, d.Spec.Template.Labels
	if labels["ringcore-client"] != "true" || labels["app.kubernetes.io/name"] == "ringcore" {
		t.Errorf("the workers have the labels %v", labels)
	}
	if scaler.Spec.ScaleTargetRef.Name != d.Name || d.Spec.Replicas != nil {
		t.Errorf("the autoscaler of %s does not own the replicas of %s", scaler.Spec.ScaleTargetRef.Name, d.Name)
	}
	program, err := os.ReadFile("../../examples/workers/worker/main.go")
	if err != nil {
		t.Fatal(err)
	}
	flags := make(map[string]string)
	for _, arg := range pod.Containers[0].Args {
		name, value, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		flags[name] = value
		if !strings.Contains(string(program), `("`+name+`", `) {
			t.Errorf("the example's worker has no flag --%s", name)
		}
	}
	grace, err := time.ParseDuration(flags["grace"])
	if allowed := time.Duration(*pod.TerminationGracePeriodSeconds) * time.Second; err != nil || allowed < grace+20*time.Second {
		t.Errorf("a worker with --grace=%s is killed after %v", flags["grace"], allowed)
	}
	if threshold := scaler.Spec.Triggers[0].Metadata.Threshold; threshold != flags["slots"] {
		t.Errorf("the autoscaler counts %s tasks for a worker with %s slots", threshold, flags["slots"])
	}
	if scaler.Spec.Triggers[0].Metadata.IgnoreNullValues != "false" {
		t.Error("the autoscaler ends workers while Prometheus reaches no node")
	}
}

// A backlog of 30 is worked off by 16 slots. Then the workers just keep up, and then they are idle. In the second test,
// nodes of release 9 have only one of the gauges, and then none is scraped.
const demandTest = `
tests:
  - interval: 1m
    input_series:
      - {series: 'ringcore_deferred_waiting{instance="n1",service="reports",kind="task",method="render"}', values: 20 0 0}
      - {series: 'ringcore_deferred_waiting{instance="n2",service="reports",kind="task",method="render"}', values: 10 0 0}
      - {series: 'ringcore_deferred_waiting{instance="n2",service="reports",kind="task",method="compress"}', values: 9 9 9}
      - {series: 'ringcore_tasks_running{instance="n1",service="reports",method="render"}', values: 8 8 0}
      - {series: 'ringcore_tasks_running{instance="n2",service="reports",method="render"}', values: 8 7 0}
    promql_expr_test:
      - {expr: %[1]q, eval_time: 0m, exp_samples: [{value: 46}]}
      - {expr: %[1]q, eval_time: 1m, exp_samples: [{value: 15}]}
      - {expr: %[1]q, eval_time: 2m, exp_samples: [{value: 0}]}
  - interval: 1m
    input_series:
      - {series: 'ringcore_tasks_running{instance="n1",service="reports",method="render"}', values: 6 stale}
      - {series: 'ringcore_deferred_waiting{instance="n1",service="reports",kind="task",method="render"}', values: _ 4 stale}
    promql_expr_test:
      - {expr: %[1]q, eval_time: 0m, exp_samples: [{value: 6}]}
      - {expr: %[1]q, eval_time: 1m, exp_samples: [{value: 4}]}
      - {expr: %[1]q, eval_time: 2m, exp_samples: []}
`

// TestAutoscalerQuery has Prometheus evaluate the manifest's query.
func TestAutoscalerQuery(t *testing.T) {
	promtool := tool(t, "promtool")
	_, scaler := workersManifest(t)
	file := filepath.Join(t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, demandTest, scaler.Spec.Triggers[0].Metadata.Query), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
