package deployed

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// lateness is how long a balancer takes to learn that an instance is ready, or is no longer.
const lateness = time.Second

// balancer sends each new connection to a random instance that is ready, as kube-proxy does. It retries nothing.
type balancer struct {
	ip      string
	ports   []int
	selects func(*Instance) bool
}

// policy drops the connections to the instances that it selects, unless a rule allows them.
type policy struct {
	selects func(*Instance) bool
	rules   []rule
}

type rule struct {
	from  func(*Instance) bool // nil for everyone
	ports []int                // nil for all
}

func (w *World) setBalancer(name string, ports []int, selects func(*Instance) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.balancers[name] == nil {
		w.balancers[name] = &balancer{ip: w.newIP()}
	}
	w.balancers[name].ports = ports
	w.balancers[name].selects = selects
}

// balanced returns the address of the balancer in a domain that has the port; "" if none has.
func (w *World) balanced(domain string, port int) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, b := range w.balancers {
		if strings.HasSuffix(name, domain) && slices.Contains(b.ports, port) {
			return fmt.Sprint(b.ip, ":", port)
		}
	}
	return ""
}

// followEndpoints keeps the router's rules current.
func (w *World) followEndpoints() {
	type snapshot struct {
		rules []string
		taken time.Time
	}
	var queue []snapshot
	var balancing, applied []string
	for ctx := w.t.Context(); ctx.Err() == nil; system.Sleep(ctx, tick) {
		queue = append(queue, snapshot{w.balancerRules(), time.Now()})
		for len(queue) > 0 && time.Since(queue[0].taken) >= lateness {
			balancing = queue[0].rules
			queue = queue[1:]
		}
		rules := slices.Concat(chains, balancing, w.policyRules())
		if slices.Equal(rules, applied) {
			continue
		}
		if err := feed(rules, "nft", "-f", "-"); err != nil {
			w.t.Error(err)
		}
		applied = rules
	}
}

var chains = []string{
	"add table world",
	"flush table world",
	"add chain world balance { type nat hook prerouting priority -100; }",
	"add chain world refuse { type filter hook prerouting priority 0; }",
	"add chain world admit { type filter hook forward priority 0; }",
	"add rule world admit ct state established,related accept",
}

func (w *World) balancerRules() (rules []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(w.balancers)) {
		b := w.balancers[name]
		ready := w.selected(func(in *Instance) bool { return b.selects(in) && in.Ready() })
		for i, in := range ready {
			rules = append(rules, fmt.Sprintf("add rule world balance ip daddr %s%s numgen random mod %d 0 dnat to %s", b.ip, toPorts(b.ports), len(ready)-i, in.IP))
		}
		rules = append(rules, "add rule world refuse ip daddr "+b.ip+" tcp flags syn reject with tcp reset")
	}
	return rules
}

func (w *World) policyRules() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var accept, drop []string
	for _, name := range slices.Sorted(maps.Keys(w.policies)) {
		p := w.policies[name]
		for _, in := range w.selected(p.selects) {
			to := "add rule world admit ip daddr " + in.IP
			for _, r := range p.rules {
				for _, source := range w.sources(r) {
					accept = append(accept, to+" ip saddr "+source+toPorts(r.ports)+" accept")
				}
			}
			drop = append(drop, to+" drop")
		}
	}
	return append(accept, drop...)
}

func (w *World) sources(r rule) (addresses []string) {
	if r.from == nil {
		return []string{subnet}
	}
	for _, in := range w.selected(r.from) {
		addresses = append(addresses, in.IP)
	}
	return addresses
}

func toPorts(ports []int) string {
	if ports == nil {
		return ""
	}
	return " tcp dport " + strings.NewReplacer("[", "{", " ", ",", "]", "}").Replace(fmt.Sprint(ports))
}
