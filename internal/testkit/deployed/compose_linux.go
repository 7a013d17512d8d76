package deployed

import (
	"cmp"
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

const projectName = "compose"

// Project is a project of Docker Compose, with a balancer for the published ports of its healthy containers.
type Project struct {
	w          *World
	services   map[string]composeService
	containers map[string]*Instance
	madeFrom   map[string]revision
	volumes    map[string]string
}

type composeService struct {
	Image, Hostname, Restart                      string
	Entrypoint, Command, Volumes, Ports, Profiles []string
	Environment                                   map[string]string
	Build                                         notPlayed
	PullPolicy                                    notPlayed                             `json:"pull_policy"`
	DependsOn                                     map[string]struct{ Condition string } `json:"depends_on"`
	StopGracePeriod                               string                                `json:"stop_grace_period"`
	Healthcheck                                   *struct {
		Test              []string
		Interval, Timeout string
		Retries           int
		StartPeriod       notPlayed `json:"start_period"`
	}
}

// revision is what Compose compares to decide whether it recreates a container.
type revision struct {
	service composeService
	image   Image
}

// Project adds the world's only one.
func (w *World) Project() *Project {
	return &Project{w: w, containers: map[string]*Instance{}, madeFrom: map[string]revision{}, volumes: map[string]string{}}
}

// Load reads the file for the following commands.
func (p *Project) Load(text string) {
	var file struct{ Services any }
	p.w.must(yaml.Unmarshal([]byte(text), &file))
	p.services = decode[map[string]composeService](p.w, file.Services)
	var ports []int
	for _, published := range p.services[p.Nodes()[0]].Ports {
		port, err := strconv.Atoi(published[strings.LastIndex(published, ":")+1:])
		p.w.must(err)
		ports = append(ports, port)
	}
	p.w.setBalancer(projectName, ports, func(in *Instance) bool { return in.group == projectName && in.readiness != nil })
}

// Nodes names the services that keep running.
func (p *Project) Nodes() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.services)), func(name string) bool { return p.services[name].Restart == "" })
}

// Up is docker compose up -d.
func (p *Project) Up() {
	completed := map[string]bool{}
	for _, name := range p.Nodes() {
		p.runDependencies(name, completed)
		p.Start(name)
	}
}

func (p *Project) runDependencies(service string, completed map[string]bool) {
	for name, dependency := range p.services[service].DependsOn {
		if dependency.Condition != "service_completed_successfully" {
			p.w.t.Fatalf("the condition %s is not played", dependency.Condition)
		}
		if !completed[name] {
			p.runDependencies(name, completed)
			_, err := p.Run(name, p.services[name].Command...)
			p.w.must(err)
			completed[name] = true
		}
	}
}

// Start is docker compose up -d --no-deps for one service.
func (p *Project) Start(name string) {
	s := p.services[name]
	wanted := revision{s, p.w.image(s.Image)}
	if old := p.containers[name]; old != nil {
		if reflect.DeepEqual(p.madeFrom[name], wanted) {
			return
		}
		old.stop()
	}
	p.containers[name] = p.Detach(name, s.Command...)
	p.madeFrom[name] = wanted
}

// Detach starts a container of a service, and keeps it running.
func (p *Project) Detach(name string, args ...string) *Instance {
	s := p.services[name]
	c := p.container(name, args)
	in := &Instance{Host: c.host, main: c, group: projectName, dns: dnsEntry{name: name}, backoff: tick}
	in.grace = p.duration(cmp.Or(s.StopGracePeriod, "10s"))
	if h := s.Healthcheck; h != nil {
		in.readiness = &probe{execCheck(c, h.Test[1:]), p.duration(h.Interval), p.duration(h.Timeout), h.Retries}
	}
	p.w.launch(in)
	return in
}

// Run is docker compose run --rm.
func (p *Project) Run(name string, args ...string) (string, error) {
	c := p.container(name, args)
	defer func() { p.w.must(c.host.unplug()) }()
	return c.run(p.w.t.Context(), c.command)
}

func (p *Project) container(name string, args []string) *container {
	s := p.services[name]
	image := p.w.image(s.Image)
	var mounts []mount
	for _, v := range s.Volumes {
		parts := strings.Split(v, ":")
		volume, target := parts[0], parts[1]
		if p.volumes[volume] == "" {
			p.volumes[volume] = p.w.NewDir(volume)
		}
		if slices.Contains(image.Owned, target) { // Docker copies the owner from the image
			p.w.must(os.Chown(p.volumes[volume], image.User, image.User))
		}
		mounts = append(mounts, mount{p.volumes[volume], target, strings.HasSuffix(v, ":ro")})
	}
	tmp := p.w.NewDir("tmp")
	p.w.must(os.Chmod(tmp, 0o777))
	c := p.w.newContainer(p.w.NewHost(cmp.Or(s.Hostname, name)), image, append(mounts, mount{from: tmp, to: "/tmp"}))
	for variable, value := range s.Environment {
		c.env = append(c.env, variable+"="+value)
	}
	c.command = image.command(s.Entrypoint, args)
	return c
}

func (p *Project) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	p.w.must(err)
	return d
}

// Instance returns a service's container; nil while it has none.
func (p *Project) Instance(name string) *Instance { return p.containers[name] }

// Stop is docker compose stop.
func (p *Project) Stop(name string) {
	p.containers[name].stop()
	delete(p.containers, name)
}

// Kill removes a service's container by force.
func (p *Project) Kill(name string) {
	p.containers[name].remove()
	delete(p.containers, name)
}

// Volume returns the directory of a named volume.
func (p *Project) Volume(name string) string { return p.volumes[name] }

// Addr returns the balancer's for a published port; "" if it is not published.
func (p *Project) Addr(port int) string { return p.w.balanced(projectName, port) }
