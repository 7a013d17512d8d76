// Command counter is the smallest Ringcore service: a replicated counter under each key.
package main

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

var (
	add      = typed.Command[int, int]{Service: "counter", Name: "add"}
	services = []ringcore.Service{typed.Service("counter", add.By(typed.Update(onAdd)))}
)

// Calls for one key run one at a time. The new count is on a majority of its replicas' disks before the reply.
func onAdd(_ *ringcore.Tx, count *int, n int) (int, error) {
	*count += n
	return *count, nil
}

func main() { cli.Main(ringcore.Config{Services: services}) }
