package deployed

import (
	"bytes"
	"encoding/json"
	"os"
)

// notPlayed is the type of a field that is known, and has no effect here.
type notPlayed any

// decode converts parsed YAML. An unknown field fails the test, so that a file cannot rely on what is not played.
func decode[T any](w *World, parsed any) (v T) {
	text, err := json.Marshal(parsed)
	w.must(err)
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	w.must(d.Decode(&v))
	return v
}

type object struct {
	APIVersion, Kind string
	Metadata         metadata
	Spec             any
}

type metadata struct {
	Name        string
	Labels      labels
	Annotations notPlayed
}

type labels map[string]string

// match reports whether in has all of the labels.
func (l labels) match(in *Instance) bool {
	for name, value := range l {
		if in.labels[name] != value {
			return false
		}
	}
	return true
}

type selector struct{ MatchLabels labels }

type port struct {
	Name, Protocol      string
	Port, ContainerPort int
}

type serviceSpec struct {
	ClusterIP                string
	PublishNotReadyAddresses bool
	Selector                 labels
	Ports                    []port
}

type budgetSpec struct {
	MaxUnavailable int
	Selector       selector
}

type policySpec struct {
	PodSelector selector
	PolicyTypes notPlayed
	Ingress     []struct {
		From []struct {
			NamespaceSelector *struct{}
			PodSelector       selector
		}
		Ports []port
	}
}

// workloadSpec is the spec of a StatefulSet or a Deployment.
type workloadSpec struct {
	immutable
	Replicas, MinReadySeconds int
	Strategy, UpdateStrategy  struct{ Type string }
	Template                  podTemplate
}

// immutable has the fields whose change Kubernetes refuses.
type immutable struct {
	ServiceName, PodManagementPolicy string
	Selector                         selector
	VolumeClaimTemplates             []object
}

type podTemplate struct {
	Metadata metadata
	Spec     podSpec
}

type podSpec struct {
	RestartPolicy                 notPlayed // a Pod runs once, and the pods of a workload are restarted
	TerminationGracePeriodSeconds int
	TopologySpreadConstraints     notPlayed
	InitContainers, Containers    []containerSpec
	SecurityContext               struct {
		RunAsUser, FSGroup           int
		RunAsNonRoot, SeccompProfile notPlayed
	}
	Volumes []struct {
		Name     string
		EmptyDir *struct{}
		Claim    *struct{ ClaimName string } `json:"persistentVolumeClaim"`
		Secret   *struct {
			SecretName  string
			DefaultMode os.FileMode
		}
	}
}

type containerSpec struct {
	Name, Image, WorkingDir                     string
	Command, Args                               []string
	Ports                                       []port
	StartupProbe, LivenessProbe, ReadinessProbe *probeSpec
	ImagePullPolicy, Resources, SecurityContext notPlayed
	Lifecycle                                   struct{ PreStop *action }
	EnvFrom                                     []struct{ SecretRef struct{ Name string } }
	Env                                         []struct {
		Name, Value string
		ValueFrom   *struct{ FieldRef struct{ FieldPath string } }
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
}

// action is what a probe or a hook does. One field is set.
type action struct {
	HTTPGet *struct{ Path, Port, Scheme string }
	Exec    *struct{ Command []string }
	Sleep   *struct{ Seconds int }
}

type probeSpec struct {
	action
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}
