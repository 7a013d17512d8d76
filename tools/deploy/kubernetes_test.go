// Package deploy holds the files of deploy/ to those who read them: Kubernetes' own types, systemd, Prometheus and
// Debian's way with packages. It is a module of its own, so that nobody who uses Ringcore needs any of that.
package deploy

import (
	"bytes"
	"os"
	"slices"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// TestKubernetes: each document is one of its kind without a field that Kubernetes does not know, the images are not
// pulled anew at every start, and the probes ask ports that there are.
func TestKubernetes(t *testing.T) {
	for _, name := range []string{"kubernetes.yaml", "kubernetes-diskless.yaml"} {
		t.Run(name, func(t *testing.T) { checkManifest(t, name) })
	}
}

func checkManifest(t *testing.T, name string) {
	text, err := os.ReadFile("../../deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]func() any{
		"Service":             func() any { return new(core.Service) },
		"PodDisruptionBudget": func() any { return new(policy.PodDisruptionBudget) },
		"NetworkPolicy":       func() any { return new(networking.NetworkPolicy) },
		"StatefulSet":         func() any { return new(apps.StatefulSet) },
	}
	var set *apps.StatefulSet
	for doc := range bytes.SplitSeq(text, []byte("\n---\n")) {
		var head struct{ Kind string }
		if err := yaml.Unmarshal(doc, &head); err != nil || kinds[head.Kind] == nil {
			t.Errorf("kind %q, %v", head.Kind, err)
			continue
		}
		object := kinds[head.Kind]()
		if err := yaml.UnmarshalStrict(doc, object); err != nil {
			t.Errorf("%s: %v", head.Kind, err)
		}
		if s, ok := object.(*apps.StatefulSet); ok {
			set = s
		}
	}
	if set == nil {
		t.Fatal("there is no StatefulSet")
	}
	pod := set.Spec.Template.Spec
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		if _, tag, ok := bytes.Cut([]byte(c.Image), []byte(":")); !ok || string(tag) == "latest" {
			t.Errorf("image %s has no tag of its own: it is pulled at every start", c.Image)
		}
		for _, p := range []*core.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
			if p != nil && !slices.ContainsFunc(c.Ports, func(port core.ContainerPort) bool { return port.Name == p.HTTPGet.Port.StrVal }) {
				t.Errorf("a probe of %s asks port %s, which there is not", c.Name, &p.HTTPGet.Port)
			}
			if p != nil && p.HTTPGet.Scheme != core.URISchemeHTTPS {
				t.Errorf("a probe of %s speaks plain text to a port that needs TLS", c.Name)
			}
		}
	}
}

// TestKubernetesArchive: archiver and follower run once each, the network policy lets them in, the cluster's services
// do not take them for nodes, and their volumes exist.
func TestKubernetesArchive(t *testing.T) {
	for _, name := range []string{"archiver", "follower"} {
		text, err := os.ReadFile("../../deploy/kubernetes-" + name + ".yaml")
		var d apps.Deployment
		if err == nil {
			err = yaml.UnmarshalStrict(text, &d)
		}
		if err != nil {
			t.Fatal(err)
		}
		pod, labels := d.Spec.Template.Spec, d.Spec.Template.Labels
		if *d.Spec.Replicas != 1 || d.Spec.Strategy.Type != apps.RecreateDeploymentStrategyType {
			t.Errorf("two of the %s may run", name)
		}
		if labels["ringcore-client"] != "true" || labels["app.kubernetes.io/name"] == "ringcore" {
			t.Errorf("the %s has the labels %v", name, labels)
		}
		for _, mount := range pod.Containers[0].VolumeMounts {
			if !slices.ContainsFunc(pod.Volumes, func(v core.Volume) bool { return v.Name == mount.Name }) {
				t.Errorf("the %s mounts %s, which is no volume", name, mount.Name)
			}
		}
	}
}
