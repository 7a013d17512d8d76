package deployed

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/ringcore/ringcore/internal/platform/system"
)

func (ns *Namespace) applySet(name string, spec *workloadSpec) {
	if spec.PodManagementPolicy != "Parallel" || spec.UpdateStrategy.Type != "RollingUpdate" || len(spec.VolumeClaimTemplates) > 1 {
		ns.w.t.Fatal("only a parallel StatefulSet with rolling updates and at most one claim is played")
	}
	if ns.set != nil && !reflect.DeepEqual(ns.set.immutable, spec.immutable) {
		ns.w.t.Fatalf("Kubernetes refuses to change %+v to %+v", ns.set.immutable, spec.immutable)
	}
	ns.setName = name
	ns.set = spec
	ns.Scale(spec.Replicas)
}

func (ns *Namespace) podName(ordinal int) string { return fmt.Sprint(ns.setName, "-", ordinal) }

// Nodes names the pods of the StatefulSet.
func (ns *Namespace) Nodes() (names []string) {
	for i := range ns.set.Replicas {
		names = append(names, ns.podName(i))
	}
	return names
}

// Instance returns a pod; nil while there is none of that name.
func (ns *Namespace) Instance(pod string) *Instance { return ns.pods[pod] }

// Scale sets the replicas of the StatefulSet. Volumes are kept.
func (ns *Namespace) Scale(replicas int) {
	ns.set.Replicas = replicas
	for i := replicas; ns.pods[ns.podName(i)] != nil; i++ {
		ns.deletePod(ns.podName(i))
	}
	for _, pod := range ns.Nodes() {
		ns.Start(pod)
	}
}

// Start creates a pod of the StatefulSet, unless it exists.
func (ns *Namespace) Start(pod string) {
	if ns.pods[pod] == nil {
		ns.pods[pod] = ns.startPod(pod, ns.set)
		ns.madeFrom[pod] = ns.set.Template
	}
}

func (ns *Namespace) deletePod(pod string) {
	if in := ns.pods[pod]; in != nil {
		in.deleted.Store(true)
		in.stop()
		delete(ns.pods, pod)
	}
}

// Rollout replaces the outdated pods, from the last one down to the ordinal partition, and waits for each.
func (ns *Namespace) Rollout(partition int) {
	for _, pod := range slices.Backward(ns.Nodes()[partition:]) {
		if !reflect.DeepEqual(ns.madeFrom[pod], ns.set.Template) {
			ns.deletePod(pod)
			ns.Start(pod)
			ns.pods[pod].AwaitReady()
			system.Sleep(ns.w.t.Context(), seconds(ns.set.MinReadySeconds))
		}
		ns.pods[pod].AwaitReady()
	}
}

// Evict replaces a pod as soon as the disruption budget allows it. It does not wait for the new one.
func (ns *Namespace) Evict(pod string) {
	ns.w.poll("the disruption budget", tick, func() error {
		unavailable := slices.DeleteFunc(ns.Nodes(), func(name string) bool { return ns.pods[name].Ready() })
		if ns.budget.Selector.MatchLabels.match(ns.pods[pod]) && len(unavailable) >= ns.budget.MaxUnavailable {
			return fmt.Errorf("%v are not ready", unavailable)
		}
		return nil
	})
	ns.deletePod(pod)
	ns.Start(pod)
}

// Kill loses a pod's machine. It is not replaced before Start.
func (ns *Namespace) Kill(pod string) {
	ns.pods[pod].remove()
	delete(ns.pods, pod)
}

// Volume returns the data directory of a pod.
func (ns *Namespace) Volume(pod string) string { return ns.claims[pod] }
