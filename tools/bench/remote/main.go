// Command remote is the nodes and the workers of make bench NAME=workflows.
//
//	remote work COUNT URL   runs so many workers, each with connections of its own, until it is killed
//	remote start …          runs a node
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/remoteflows"
	"github.com/ringcore/ringcore/worker"
)

// slots is as many as the benchmark has callers.
const slots = 64

func main() {
	if len(os.Args) == 4 && os.Args[1] == "work" {
		log.Fatal(work(os.Args[2], os.Args[3]))
	}
	cli.Program{
		Config:  ringcore.Config{Services: []ringcore.Service{lots.Flows(), remoteflows.Service()}},
		Handler: func(*ringcore.Node) http.Handler { return http.NotFoundHandler() }, // the benchmark passes --listen
	}.Main()
}

// work returns when the first worker has failed.
func work(count, endpoint string) error {
	workers, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	failed := make(chan error, workers)
	for i := range workers {
		cfg := worker.Config{Endpoints: []string{endpoint}, Name: fmt.Sprint("w", i), Slots: slots}
		go func() { failed <- worker.Run(context.Background(), cfg, remoteflows.Tasks()...) }()
	}
	return <-failed
}
