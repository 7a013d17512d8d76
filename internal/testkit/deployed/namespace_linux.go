package deployed

import (
	"strings"

	"go.yaml.in/yaml/v3"
)

// Namespace is a namespace of Kubernetes, with at most one StatefulSet.
type Namespace struct {
	Secrets map[string]map[string]string

	w        *World
	name     string
	headless map[string]serviceSpec
	budget   budgetSpec
	setName  string
	set      *workloadSpec
	pods     map[string]*Instance
	madeFrom map[string]podTemplate // by pod
	claims   map[string]string      // directories, by pod
}

// Namespace adds one.
func (w *World) Namespace(name string) *Namespace {
	return &Namespace{
		w: w, name: name, Secrets: map[string]map[string]string{}, headless: map[string]serviceSpec{},
		pods: map[string]*Instance{}, madeFrom: map[string]podTemplate{}, claims: map[string]string{},
	}
}

func (ns *Namespace) domain() string { return ns.name + ".svc.cluster.local" }

func (ns *Namespace) secret(name string) map[string]string {
	if ns.Secrets[name] == nil {
		ns.w.t.Fatalf("there is no secret %s", name)
	}
	return ns.Secrets[name]
}

// Apply is kubectl apply. The pods of the StatefulSet keep their template until Rollout or Evict.
func (ns *Namespace) Apply(manifest string) {
	for document := range strings.SplitSeq(manifest, "\n---\n") {
		var parsed any
		ns.w.must(yaml.Unmarshal([]byte(document), &parsed))
		o := decode[object](ns.w, parsed)
		switch name := o.Metadata.Name; o.Kind {
		case "Service":
			ns.applyService(name, decode[serviceSpec](ns.w, o.Spec))
		case "NetworkPolicy":
			ns.applyPolicy(name, decode[policySpec](ns.w, o.Spec))
		case "PodDisruptionBudget":
			ns.budget = decode[budgetSpec](ns.w, o.Spec)
		case "StatefulSet":
			ns.applySet(name, decode[*workloadSpec](ns.w, o.Spec))
		case "Deployment":
			ns.applyDeployment(name, decode[*workloadSpec](ns.w, o.Spec))
		case "Pod":
			ns.completePod(name, decode[podSpec](ns.w, o.Spec))
		default:
			ns.w.t.Fatalf("a %s is not played", o.Kind)
		}
	}
}

// selects matches the pods of this namespace that have the labels.
func (ns *Namespace) selects(l labels) func(*Instance) bool {
	return func(in *Instance) bool { return in.group == ns.name && l.match(in) }
}

func numbers(ports []port) (all []int) {
	for _, p := range ports {
		all = append(all, p.Port)
	}
	return all
}

func (ns *Namespace) applyService(name string, s serviceSpec) {
	if s.ClusterIP == "None" {
		ns.headless[name] = s
		return
	}
	ns.w.setBalancer(name+"."+ns.domain(), numbers(s.Ports), ns.selects(s.Selector))
}

func (ns *Namespace) applyPolicy(name string, spec policySpec) {
	p := policy{selects: ns.selects(spec.PodSelector.MatchLabels)}
	for _, ingress := range spec.Ingress {
		r := rule{ports: numbers(ingress.Ports)}
		if ingress.From == nil {
			p.rules = append(p.rules, r)
		}
		for _, from := range ingress.From {
			r.from = ns.selects(from.PodSelector.MatchLabels)
			if from.NamespaceSelector != nil {
				r.from = from.PodSelector.MatchLabels.match
			}
			p.rules = append(p.rules, r)
		}
	}
	ns.w.mu.Lock()
	defer ns.w.mu.Unlock()
	ns.w.policies[ns.name+"/"+name] = p
}

func (ns *Namespace) applyDeployment(name string, spec *workloadSpec) {
	if spec.Replicas != 1 || spec.Strategy.Type != "Recreate" {
		ns.w.t.Fatal("only a Deployment that recreates its one pod is played")
	}
	ns.deletePod(name)
	ns.pods[name] = ns.startPod(name, spec)
}

// Addr returns that of the Service with the port; "" if there is none.
func (ns *Namespace) Addr(port int) string { return ns.w.balanced(ns.domain(), port) }

// Client adds a pod from which the test itself connects.
func (ns *Namespace) Client(name string, l map[string]string) *Host {
	in := ns.newPod(name, l)
	ns.w.register(in)
	return in.Host
}

// RunPod starts a pod that works in dir.
func (ns *Namespace) RunPod(name string, l map[string]string, image Image, dir string) *Instance {
	in := ns.newPod(name, l)
	ns.w.must(giveToGroup(dir, image.User, 0o660))
	in.main = ns.w.newContainer(in.Host, image, []mount{{from: dir, to: "/work"}})
	in.main.workDir = "/work"
	in.main.command = image.Entrypoint
	ns.w.launch(in)
	return in
}
