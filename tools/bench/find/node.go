//go:build linux

package main

import (
	"encoding/json"
	"net/http"
	"runtime"
	"runtime/metrics"
	"syscall"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/workflow"
)

const rareCustomer = "rare"

// A release without labels tells the rare runs by their workflow.
var (
	order  = workflow.Workflow[string, bool]{Service: "orders", Name: "order"}
	refund = workflow.Workflow[string, bool]{Service: "orders", Name: "refund"}
)

func onOrder(w *workflow.Run, customer string) (bool, error) {
	label(w, customer)
	return workflow.Local(w, "check", func() (bool, error) { return true, nil })
}

var node = cli.Program{
	Config:  ringcore.Config{Services: []ringcore.Service{workflow.Service("orders", order.By(onOrder), refund.By(onOrder))}},
	Handler: func(*ringcore.Node) http.Handler { return http.HandlerFunc(reportUsage) },
}

// usage is what nodes have used.
type usage struct {
	CPU  time.Duration // since their start
	Live uint64        // bytes of their heaps, at the last collection
}

// collectPath has a node collect its garbage before it reports.
const collectPath = "/collect"

func reportUsage(w http.ResponseWriter, request *http.Request) {
	if request.URL.Path == collectPath {
		runtime.GC()
	}
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	u := usage{CPU: time.Duration(r.Utime.Nano() + r.Stime.Nano()), Live: live[0].Value.Uint64()}
	_ = json.NewEncoder(w).Encode(u) // the caller notices a failure
}
