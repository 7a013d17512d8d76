// Command node is ringcore with the services of make bench NAME=sustained. The job builds it in each commit that it measures.
package main

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/tools/bench/sustained/internal/services"
)

func main() {
	cli.Program{Config: ringcore.Config{Services: services.All()}}.Main()
}
