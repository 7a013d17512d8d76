package main

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

// A node is stopped, and another leaves, while callers use them by every door and never try
// anything again: each of them gets the right answer to whatever it has asked, and its
// connection ends between two answers. RINGCORE_SOAK_STOPS says how often.
func TestStopsAndLeavesUnderLoad(t *testing.T) {
	rounds, _ := strconv.Atoi(os.Getenv("RINGCORE_SOAK_STOPS"))
	rounds = max(rounds, 2)
	nodes := threeNodes(t, "--partitions", "16")
	join := func(name string) *process {
		return startProcess(t, name, "--join", nodes[0].addr, "--log-level", "warn")
	}
	victim := join("v0")
	settle(t, append(nodes, victim)...)
	load := startStopLoad(t, victim, nodes...)
	for round := range rounds {
		goOn(300 * time.Millisecond) // under load
		begun := time.Now()
		what := fmt.Sprint("stop ", round)
		if round%2 == 0 {
			victim.stop()
		} else {
			what = fmt.Sprint("leave ", round)
			nodes[0].ok("cluster", "leave", victim.name, "--commit")
			victim.awaitExit(exitOK)
		}
		took := time.Since(begun)
		goOn(100 * time.Millisecond)
		load.tell(t, fmt.Sprintf("%s, in %.2f s", what, took.Seconds()))
		if round%2 == 0 {
			victim.restart()
		} else {
			victim = join(fmt.Sprint("v", round))
		}
		settle(t, append(nodes, victim)...)
		load.first.Store(&target{victim})
	}
	load.end()
	load.tell(t, "the end")
}

func goOn(d time.Duration) { <-time.After(d) }
