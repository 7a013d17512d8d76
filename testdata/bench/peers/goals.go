package main

import (
	"fmt"
	"strings"
)

// goal is a ratio that Ringcore is to reach against a peer in the same run.
type goal struct {
	What     string `json:"what"`
	Bar      string `json:"bar"`
	Measured string `json:"measured"`
	Verdict  string `json:"verdict"` // met, missed, or not measured
}

func newGoal(what, bound string, bar float64) goal {
	return goal{What: what, Bar: fmt.Sprintf("%s %g times", bound, bar), Measured: "–", Verdict: "not measured"}
}

func (g *goal) set(ratio float64, met bool) {
	g.Measured, g.Verdict = fmt.Sprintf("%.2f times", ratio), "**missed**"
	if met {
		g.Verdict = "met"
	}
}

// rateGoal adds the goal of at least bar times their throughput. A nil row was not measured.
func (r *report) rateGoal(what string, ours, theirs *row, bar float64) {
	g := newGoal(what, "at least", bar)
	if ours != nil && theirs != nil {
		ratio := ours.Rate / theirs.Rate
		g.set(ratio, ratio >= bar)
	}
	r.Goals = append(r.Goals, g)
}

// cpuGoal adds the goal of at most bar times their server CPU per operation.
func (r *report) cpuGoal(what string, ours, theirs *row, bar float64) {
	g := newGoal(what, "at most", bar)
	if ours != nil && theirs != nil {
		ratio := ours.ServerCPU / theirs.ServerCPU
		g.set(ratio, ratio <= bar)
	}
	r.Goals = append(r.Goals, g)
}

// judge compares the measurements with the goals.
func (r *report) judge(o *options) {
	if o.bench {
		for _, callers := range []int{64, 256} {
			r.judgeConsensus("put", exact, callers, 2)
			r.judgeConsensus("get", linearizable, callers, 5)
		}
		r.judgeRedis(64, 3)
		r.judgeRedis(256, 4)
		r.judgeLonePut()
	}
	r.judgeRESP()
}

// judgeConsensus compares with the fastest of the three Raft systems, if all were measured.
// The gets of NATS count although they are not linearizable.
func (r *report) judgeConsensus(op, detail string, callers int, bar float64) {
	what := fmt.Sprintf("%s %s, %d callers: ops/s to the best of etcd, NATS KV and dragonboat", detail, op, callers)
	var best *row
	for _, title := range []string{etcdTitle, natsTitle, dragonboatTitle} {
		x := r.find(title, op, "", callers)
		if x == nil {
			r.rateGoal(what, nil, nil, bar)
			return
		}
		if best == nil || x.Rate > best.Rate {
			best = x
		}
	}
	name, _, _ := strings.Cut(best.System, " ")
	r.rateGoal(what+" ("+name+")", r.find(ringcoreTitle, op, detail, callers), best, bar)
}

func (r *report) judgeRedis(callers int, getBar float64) {
	ours, theirs := r.find(ringcoreTitle, "put", exact, callers), r.find(redisTitle, "put", "", callers)
	r.rateGoal(fmt.Sprintf("exact put, %d callers: ops/s to Redis with two replicas and WAIT 1", callers), ours, theirs, 3)
	r.cpuGoal(fmt.Sprintf("exact put, %d callers: server CPU to Redis with two replicas and WAIT 1", callers), ours, theirs, 0.5)
	ours, theirs = r.find(ringcoreTitle, "get", linearizable, callers), r.find(redisAlone, "get", "", callers)
	r.rateGoal(fmt.Sprintf("linearizable get, %d callers: ops/s to Redis alone", callers), ours, theirs, getBar)
}

// judgeLonePut compares the latency of a single caller with the limits of disk and loopback.
func (r *report) judgeLonePut() {
	const bar = 1.5
	g := newGoal("exact put, 1 caller: p50 to three fdatasync loops and two round trips", "at most", bar)
	if ours := r.find(ringcoreTitle, "put", exact, 1); ours != nil && len(r.Limits.Sync) > 0 {
		syncs, trips := mean(r.Limits.Sync), mean(r.Limits.Trip)
		g.What += fmt.Sprintf(" (%.3f + 2 × %.3f ms)", syncs, trips)
		ratio := ours.P50 / (syncs + 2*trips)
		g.set(ratio, ratio <= bar)
	}
	r.Goals = append(r.Goals, g)
}

func (r *report) judgeRESP() {
	const pipeline = 16
	how := fmt.Sprintf("Redis protocol, %d connections, -P %d: ", respConns, pipeline)
	r.rateGoal(how+"linearizable gets to Redis",
		r.resp(respRingcore, getLinearizable, pipeline), r.resp(respRedis, "get", pipeline), 1)
	r.rateGoal(how+"exact sets to Redis with two replicas and WAIT 1",
		r.resp(respRingcore, setAcked, pipeline), r.resp(respRedis, setAcked, pipeline), 1.5)
}
