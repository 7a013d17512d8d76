//go:build linux && (amd64 || arm64)

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// servicesVariable tells a node how many counting services it runs. With none it runs the workflow.
const servicesVariable = "IDLE_SERVICES"

type Count struct{ N int }

type Order struct {
	Customer, Item string
	Cents, Steps   int
}

var (
	checkout = workflow.Workflow[Order, Order]{Service: "orders", Name: "checkout"}
	step     = typed.Task[Order, Order]{Service: "orders", Name: "step"}
)

func add(service int) typed.Command[Count, Count] {
	return typed.Command[Count, Count]{Service: fmt.Sprint("counts", service), Name: "add"}
}

func onAdd(_ *ringcore.Tx, c *Count, by Count) (Count, error) {
	c.N += by.N
	return *c, nil
}

func onCheckout(w *workflow.Run, o Order) (_ Order, err error) {
	for i := 0; i < 3 && err == nil; i++ {
		o, err = workflow.Do(w, step, o).Wait()
	}
	return o, err
}

func onStep(_ context.Context, _ typed.Run, o Order) (Order, error) {
	o.Steps++
	return o, nil
}

func services() (all []ringcore.Service) {
	n, _ := strconv.Atoi(os.Getenv(servicesVariable))
	if n == 0 {
		return []ringcore.Service{workflow.Service("orders", checkout.By(onCheckout), step.By(onStep))}
	}
	for i := range n {
		all = append(all, typed.Service(add(i).Service, add(i).By(typed.Update(onAdd))))
	}
	return all
}

// usage is what processes have used since their start.
type usage struct {
	CPU        time.Duration
	Written    int64 // bytes
	Goroutines int
}

func usageOf(r *syscall.Rusage) usage {
	return usage{CPU: time.Duration(r.Utime.Nano() + r.Stime.Nano()), Written: r.Oublock * 512}
}

func (u usage) plus(o usage) usage {
	return usage{u.CPU + o.CPU, u.Written + o.Written, u.Goroutines + o.Goroutines}
}

func serve() {
	http.HandleFunc("/usage", func(w http.ResponseWriter, _ *http.Request) {
		var r syscall.Rusage
		must("read the usage", syscall.Getrusage(syscall.RUSAGE_SELF, &r))
		u := usageOf(&r)
		u.Goroutines = runtime.NumGoroutine()
		_ = json.NewEncoder(w).Encode(u) // the caller notices
	})
	go func() { // ends with the program that has started it
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	cli.Program{
		Config:  ringcore.Config{Services: services()},
		Handler: func(*ringcore.Node) http.Handler { return http.DefaultServeMux },
	}.Main()
}
