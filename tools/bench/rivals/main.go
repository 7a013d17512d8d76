// Command rivals runs workflows on DBOS or Restate, for make bench NAME=workflows. It starts their servers from the
// PATH on fixed ports, so it needs a network namespace of its own.
//
//	rivals dbos|restate
//
// Each line of its input asks for a trial of load: callers, steps of a run, milliseconds. It answers with the number of
// runs that have ended.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// counter runs a workflow of so many recorded steps under a key, and returns how many it has counted.
type counter func(key string, steps int) (int, error)

var rivals = map[string]func(context.Context, *site) (counter, error){"dbos": startDBOS, "restate": startRestate}

func main() {
	if len(os.Args) != 2 || rivals[os.Args[1]] == nil {
		log.Fatal("usage: rivals dbos|restate")
	}
	s, err := newSite()
	if err != nil {
		log.Fatal(err)
	}
	count, err := rivals[os.Args[1]](context.Background(), s)
	if err == nil {
		err = serve(count)
	}
	if err := errors.Join(err, s.close()); err != nil {
		log.Fatal(err)
	}
}

// serve warms the rival up, and gives it the trials that the input asks for.
func serve(count counter) error {
	if _, err := load(count, 64, 1, 3*time.Second); err != nil {
		return err
	}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var callers, steps, millis int
		if _, err := fmt.Sscan(lines.Text(), &callers, &steps, &millis); err != nil {
			return err
		}
		runs, err := load(count, callers, steps, time.Duration(millis)*time.Millisecond)
		if err != nil {
			return err
		}
		fmt.Println(runs)
	}
	return lines.Err()
}

var lastRun atomic.Int64

func load(count counter, callers, steps int, length time.Duration) (runs int64, _ error) {
	before := lastRun.Load()
	end := time.Now().Add(length)
	var running errgroup.Group
	for range callers {
		running.Go(func() error {
			for time.Now().Before(end) {
				n, err := count(strconv.FormatInt(lastRun.Add(1), 10), steps)
				if err != nil {
					return err
				}
				if n != steps {
					return fmt.Errorf("a run has counted %d of %d steps", n, steps)
				}
			}
			return nil
		})
	}
	err := running.Wait()
	return lastRun.Load() - before, err
}
