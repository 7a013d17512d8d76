package matrix

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A sabotage does to a workload what no row does, while its cell says that all is planned and harmless.
type sabotage struct {
	workload string
	want     symptom
	do       func(*trial)
}

var sabotages = []sabotage{
	{"keys", isWrong, sending(http.MethodDelete, "/v1/kv/redis-1", nil)},
	{"keys", isLate, outage},
	{"transactions", isWrong, sending(http.MethodDelete, "/v1/kv/redis-2", nil)},
	{"timers and messages", isLost, dropping(postBook)},
	{"timers and messages", isLate, outage},
	{"timers and messages", isDoubled, func(tr *trial) {
		_, err := mail.Do(tr.t.Context(), tr.c.Node(0), tr.keys[0], mailing{To: tr.keys[1]}) // the first order again
		tr.c.Must(err)
	}},
	{"tasks", isLost, dropping("errands")},
	{"tasks", isStuck, parking("errands")},
	{"tasks", isRepeated, crashAll},
	{"workers", isLost, dropping("renders")},
	{"workers", isRepeated, crashWorkers},
	{"workers", isLate, outage},
	{"workflows", isStuck, parking(ordersBook)},
	{"workflows", isLate, outage},
	{"branches", isStuck, parking(tripsBook)},
	{"branches", isLate, outage},
	{"requests", isDoubled, func(tr *trial) {
		tr.c.Must(tr.running["requests"].(*counters).buy(tr.t.Context(), tr.c.Node(0), 0)) // the first sale again
	}},
	{"options", isStuck, parking(quotesBook)},
	{"options", isLate, outage},
	{"memory", isLost, crashAll},
	{"memory", isStuck, pauseForGood},
	{"limits", isStuck, parking(limitsService)},
	{"limits", isLate, outage},
	{"limits", isRepeated, crashAll},
	{"limits", isExceeded, func(tr *trial) { _ = tr.running["limits"].(*limits).endpoints[0].serve(tr.calls, "", 10*time.Second) }},
	{"schedules", isLate, func(tr *trial) { isolateAll(tr, 35*time.Second) }}, // it ends before the next due time
	{"schedules", isLostSilently, func(tr *trial) {
		time.Sleep(10 * time.Second)
		sending(http.MethodDelete, "/v1/state/"+string(reportsBook)+"?key=filed", nil)(tr)
	}},
}

func sending(method, target string, body any) func(*trial) {
	return func(tr *trial) { tr.c.Must(tr.c.TrySend(tr.t.Context(), tr.c.Node(0), method, target, body, nil)) }
}

func dropping(service book) func(*trial) { return withdrawing(service, "drop") }
func parking(service book) func(*trial)  { return withdrawing(service, "park") }

// withdrawing drops or parks all pending calls. It does so for ten seconds, since at one moment there may be none.
func withdrawing(service book, verb string) func(*trial) {
	return func(tr *trial) {
		for range 20 {
			sending(http.MethodPost, "/v1/pending/"+string(service)+"/"+verb, admin.WithdrawRequest{All: true})(tr)
			time.Sleep(500 * time.Millisecond)
		}
	}
}

// crashWorkers does so several times, since at one moment they may be idle.
func crashWorkers(tr *trial) {
	for range 8 {
		for _, w := range tr.c.Workers() {
			w.Kill()
			w.Start()
		}
		time.Sleep(5 * time.Second)
	}
}

// outage lets no node reach another for over a minute.
func outage(tr *trial) { isolateAll(tr, 70*time.Second) }

func isolateAll(tr *trial, d time.Duration) {
	for _, n := range tr.c.Nodes() {
		tr.c.Isolate(n)
	}
	time.Sleep(d)
}

// pauseForGood leaves the memory's partitions without a WhileLeading, and with their buffers closed.
func pauseForGood(tr *trial) {
	sending(http.MethodPost, "/v1/pending/"+string(meterBook)+"/pause", struct{}{})(tr)
	crashAll(tr)
}

func crashAll(tr *trial) {
	for range 6 {
		disturbance.Inject(tr.c, tr.rand, disturbance.Named("power failure of all"))
		tr.stage.EndFaults()
		time.Sleep(5 * time.Second)
	}
}

func TestEachJudgeCanFail(t *testing.T) {
	testenv.Slow(t)
	for _, name := range workloadNames() {
		if !slices.ContainsFunc(sabotages, func(s sabotage) bool { return s.workload == name }) {
			t.Errorf("nothing shows that the judge of %s can fail", name)
		}
	}
	for _, s := range sabotages {
		t.Run(s.workload+" "+string(s.want), func(t *testing.T) {
			simulate(t, cell{shape: shape{nodes: 3, replicas: 3}, only: s.workload}, func(tr *trial) {
				tr.run(func() { s.do(tr) })
				if !slices.ContainsFunc(tr.verdicts, func(v verdict) bool { return v.symptom == s.want && v.isNew() }) {
					tr.t.Errorf("its judge says only %q", tr.verdicts)
				}
			})
		})
	}
}

func TestLedgerFindsEachSymptom(t *testing.T) {
	due := time.Now()
	for want, o := range map[symptom]order{
		"":        {due: due, answer: unknown},
		isLost:    {due: due, answer: acknowledged},
		isDoubled: {due: due, answer: unknown, effects: []time.Time{due, due}},
		isWrong:   {due: due, answer: refused, effects: []time.Time{due}},
		isLate:    {due: due, answer: acknowledged, effects: []time.Time{due.Add(time.Minute + 1)}},
	} {
		l := &ledger{orders: []order{{due: due, answer: acknowledged, effects: []time.Time{due.Add(time.Minute)}}, o}}
		var cs complaints
		l.judge(standards{missing: isLost, allowance: func(int, time.Time) time.Duration { return time.Minute }}, &cs)
		var got symptom
		for _, c := range cs.list() {
			got += c.symptom
		}
		if got != want {
			t.Errorf("%+v is %q, want %q", o, got, want)
		}
	}
}
