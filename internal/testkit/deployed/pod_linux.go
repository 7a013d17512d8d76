package deployed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// newPod returns a pod that has a host, and no container yet.
func (ns *Namespace) newPod(name string, l labels) *Instance {
	in := &Instance{Host: ns.w.NewHost(name), group: ns.name, labels: l, backoff: 10 * time.Second}
	in.resolver = "search " + ns.domain() + " svc.cluster.local cluster.local\noptions ndots:5\n"
	return in
}

// startPod does the kubelet's work.
func (ns *Namespace) startPod(name string, owner *workloadSpec) *Instance {
	spec := &owner.Template.Spec
	if len(spec.Containers) != 1 {
		ns.w.t.Fatal("only pods with one container are played")
	}
	in := ns.newPod(name, owner.Template.Metadata.Labels)
	in.dns = ns.dnsEntry(in, owner.ServiceName)
	in.grace = seconds(cmp.Or(spec.TerminationGracePeriodSeconds, 30))
	volumes := ns.volumes(name, owner)
	for _, c := range spec.InitContainers {
		in.before = append(in.before, ns.container(in, spec, &c, volumes))
	}
	c := &spec.Containers[0]
	in.main = ns.container(in, spec, c, volumes)
	in.startup = c.StartupProbe.on(in, c.Ports)
	in.liveness = c.LivenessProbe.on(in, c.Ports)
	in.readiness = c.ReadinessProbe.on(in, c.Ports)
	in.preStop = c.Lifecycle.PreStop.on(in, c.Ports)
	ns.w.launch(in)
	return in
}

// completePod runs a pod to its end, which must be a success.
func (ns *Namespace) completePod(name string, spec podSpec) {
	volumes := ns.volumes(name, &workloadSpec{Template: podTemplate{Spec: spec}})
	c := ns.container(ns.newPod(name, nil), &spec, &spec.Containers[0], volumes)
	_, err := c.run(ns.w.t.Context(), c.command)
	ns.w.must(err)
}

// dnsEntry returns the names that a headless Service gives a pod.
func (ns *Namespace) dnsEntry(in *Instance, service string) dnsEntry {
	s, ok := ns.headless[service]
	if !ok || !s.Selector.match(in) {
		return dnsEntry{}
	}
	domain := service + "." + ns.domain()
	entry := dnsEntry{name: in.name + "." + domain, services: map[string]int{}, onlyIfReady: !s.PublishNotReadyAddresses}
	for _, p := range s.Ports {
		entry.services[fmt.Sprintf("_%s._%s.%s", p.Name, strings.ToLower(cmp.Or(p.Protocol, "TCP")), domain)] = p.Port
	}
	return entry
}

// volumes returns a pod's directories by name.
func (ns *Namespace) volumes(pod string, owner *workloadSpec) map[string]string {
	w, spec := ns.w, &owner.Template.Spec
	group := spec.SecurityContext.FSGroup
	dirs := map[string]string{}
	for _, claim := range owner.VolumeClaimTemplates {
		if ns.claims[pod] == "" {
			ns.claims[pod] = w.NewDir(ns.name + "." + pod)
		}
		dirs[claim.Metadata.Name] = ns.claims[pod]
		w.must(giveToGroup(ns.claims[pod], group, 0o660))
	}
	for _, v := range spec.Volumes {
		dir := w.NewDir(v.Name)
		if v.Claim != nil {
			dir = ns.claims[strings.TrimPrefix(v.Claim.ClaimName, ns.set.VolumeClaimTemplates[0].Metadata.Name+"-")]
		}
		dirs[v.Name] = dir
		if v.EmptyDir != nil && v.Name == "data" && owner == ns.set { // in the place of a claim
			ns.claims[pod] = dir
		}
		if v.Secret == nil {
			w.must(giveToGroup(dir, group, 0o660))
			continue
		}
		for file, text := range ns.secret(v.Secret.SecretName) {
			w.must(os.WriteFile(filepath.Join(dir, file), []byte(text), cmp.Or(v.Secret.DefaultMode, 0o644)))
		}
		w.must(giveToGroup(dir, group, 0o440))
	}
	return dirs
}

// giveToGroup does what fsGroup does at each mount.
func giveToGroup(dir string, group int, rights fs.FileMode) error {
	return filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		mode := info.Mode() | rights
		if info.IsDir() {
			mode |= fs.ModeSetgid | 0o110
		}
		return errors.Join(os.Chown(path, -1, group), os.Chmod(path, mode))
	})
}

func (ns *Namespace) container(in *Instance, pod *podSpec, spec *containerSpec, volumes map[string]string) *container {
	var mounts []mount
	for _, m := range spec.VolumeMounts {
		mounts = append(mounts, mount{volumes[m.Name], m.MountPath, m.ReadOnly})
	}
	image := ns.w.image(spec.Image)
	c := ns.w.newContainer(in.Host, image, mounts)
	c.workDir = spec.WorkingDir
	c.user = cmp.Or(pod.SecurityContext.RunAsUser, c.user)
	c.group = cmp.Or(pod.SecurityContext.FSGroup, c.group)
	env := ns.environment(in, spec)
	for name, value := range env {
		c.env = append(c.env, name+"="+value)
	}
	for _, word := range image.command(spec.Command, spec.Args) {
		c.command = append(c.command, expand(word, env))
	}
	return c
}

func (ns *Namespace) environment(in *Instance, spec *containerSpec) map[string]string {
	fields := map[string]string{"metadata.name": in.name, "metadata.namespace": ns.name}
	env := map[string]string{}
	for _, from := range spec.EnvFrom {
		maps.Copy(env, ns.secret(from.SecretRef.Name))
	}
	for _, v := range spec.Env {
		env[v.Name] = expand(v.Value, env)
		if v.ValueFrom != nil {
			env[v.Name] = fields[v.ValueFrom.FieldRef.FieldPath]
		}
	}
	return env
}

// expand replaces $(NAME), and leaves it as it is if there is no such variable.
func expand(text string, env map[string]string) string {
	for name, value := range env {
		text = strings.ReplaceAll(text, "$("+name+")", value)
	}
	return text
}

func (p *probeSpec) on(in *Instance, ports []port) *probe {
	if p == nil {
		return nil
	}
	return &probe{
		check:    p.action.on(in, ports),
		period:   seconds(cmp.Or(p.PeriodSeconds, 10)),
		timeout:  seconds(cmp.Or(p.TimeoutSeconds, 1)),
		failures: cmp.Or(p.FailureThreshold, 3),
	}
}

func (a *action) on(in *Instance, ports []port) func(context.Context) error {
	switch {
	case a == nil:
		return nil
	case a.Exec != nil:
		return execCheck(in.main, a.Exec.Command)
	case a.Sleep != nil:
		return func(ctx context.Context) error {
			system.Sleep(ctx, seconds(a.Sleep.Seconds))
			return nil
		}
	}
	get := a.HTTPGet
	i := slices.IndexFunc(ports, func(p port) bool { return p.Name == get.Port })
	return httpCheck(fmt.Sprintf("%s://%s:%d%s", cmp.Or(get.Scheme, "HTTP"), in.IP, ports[i].ContainerPort, get.Path))
}
