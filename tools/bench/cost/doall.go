//go:build linux && !released

package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/internal/testkit/units"
	"github.com/ringcore/ringcore/typed"
)

const (
	bulkCalls   = 1000 // in one DoAll
	bulkCallers = 4
	bulkGoal    = 0.6 // of the CPU of a command by Do
)

type count struct{ N int }

// add is the command of the load "command".
var add = typed.Command[count, count]{Service: "counts", Name: "add"}

func (m *meter) addAll(int) (failed error) {
	calls := make([]typed.Keyed[count], bulkCalls)
	for i := range calls {
		calls[i] = typed.Keyed[count]{Key: strconv.Itoa(rand.IntN(10_000)), Args: count{1}}
	}
	add.DoAll(context.Background(), typed.Client(m.Client), calls, func(_ int, _ count, err error) { failed = cmp.Or(failed, err) })
	return failed
}

// printDoAll prints the row of DoAll. It compares with Do instead of with puts.
func (m *meter) printDoAll() (missed bool, _ error) {
	const callers = 256
	single := m.driver.Load("command", callers)
	bulk := units.Load{Unit: m.addAll, Adds: bulkCalls, Warm: 2}
	if err := cmp.Or(m.warmUp(single, callers), m.warmUp(bulk, bulkCallers)); err != nil {
		return false, err
	}
	var shares, micros, rates, allocations []float64
	for range max(*trials, 1) {
		one, err := m.trial(single, callers, *length)
		if err != nil {
			return false, err
		}
		all, err := m.trial(bulk, bulkCallers, *length)
		if err != nil {
			return false, err
		}
		shares = append(shares, all.micros/bulkCalls/one.micros)
		micros = append(micros, all.micros/bulkCalls)
		rates = append(rates, all.rate*bulkCalls)
		allocations = append(allocations, all.allocations/bulkCalls)
	}
	missed = median(shares) > bulkGoal
	verdict := ""
	if missed {
		verdict = " MISSED"
	}
	fmt.Printf("%-15s %7d %8.0f %8.0f   %.2f of a command by Do (%.2f-%.2f), goal %g; %.0f allocs%s\n", doAllRow, bulkCallers,
		median(rates), median(micros), median(shares), slices.Min(shares), slices.Max(shares), bulkGoal, median(allocations), verdict)
	return missed, m.checkTotal()
}
