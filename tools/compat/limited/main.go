// Limited is a program written against release 188b89b: tasks with a Limit, on the nodes and on workers. Each calls a provider,
// and is started again when it has succeeded. With RINGCORE_TEST_CHILD=worker it is a worker, whose arguments are an endpoint and
// a name. Otherwise it is a node and the command line.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

type none = struct{}

// call is one task's work. Its URL is the provider's, to which the task adds its name.
type call struct {
	Task, URL string
}

var (
	begin = typed.Command[call, none]{Service: "jobs", Name: "begin"}

	onNodes   = limitedTask("on-nodes", typed.Limit{AtOnce: 3})
	onWorkers = limitedTask("on-workers", typed.Limit{AtOnce: 3})
	paced     = limitedTask("paced", typed.Limit{PerSecond: 5})
)

func limitedTask(name string, limit typed.Limit) typed.Task[call, call] {
	return typed.Task[call, call]{Service: "jobs", Name: name, Limit: limit, Then: begin, Retry: typed.Retry{For: typed.Forever}}
}

func main() {
	if os.Getenv("RINGCORE_TEST_CHILD") == "worker" {
		log.Fatal(work(os.Args[1], os.Args[2]))
	}
	service := typed.Service("jobs", begin.By(onBegin), onNodes.By(callProvider), onWorkers.Remote(), paced.By(callProvider))
	cli.Main(ringcore.Config{Services: []ringcore.Service{service}, Partitions: 8, WithoutKV: true})
}

func work(endpoint, name string) error {
	secure, err := client.LoadTLS("trust")
	if err != nil {
		return err
	}
	cfg := worker.Config{Endpoints: []string{endpoint}, TLS: secure, Token: os.Getenv("RINGCORE_TOKEN"), Name: name, Slots: 2}
	return worker.Run(context.Background(), cfg, onWorkers.By(callProvider))
}

func onBegin(tx *ringcore.Tx, c call) (none, error) {
	for _, task := range []typed.Task[call, call]{onNodes, onWorkers, paced} {
		if task.Name == c.Task {
			return none{}, task.Start(tx, c)
		}
	}
	return none{}, fmt.Errorf("there is no task %q", c.Task)
}

func callProvider(ctx context.Context, _ typed.Run, c call) (call, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL+"/"+c.Task, nil)
	if err != nil {
		return c, err
	}
	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return c, err
	}
	return c, reply.Body.Close()
}
