//go:build linux

// Command links measures three servers in network namespaces, with delay, loss and a rate limit between them. It is
// make bench NAME=links, which builds it once for each Ringcore, so that each is called by its own Go client.
//
// The callers share this process's namespace with the first server. The third server is the far one.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

var (
	name    = flag.String("name", "this", "etcd, or a name for a build of Ringcore; only this is held to the goals")
	program = flag.String("binary", "", "the server")
	only    = flag.String("only", "1mb,8mib,beside,congested,catch-up", "rows")
	loss    = flag.Float64("loss", 0.001, "percent of packets that the far links lose")
	count   = flag.Int("count", 200, "megabytes to catch up")
	results = flag.String("results", os.TempDir(), "folder for the servers' logs, and for etcd's figures")
	soft    = flag.Bool("soft", false, "do not fail for a missed goal")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "links:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *loss < 0 || *loss >= 100 || *count < 1 {
		return errors.New("LOSS is a percentage below 100, and COUNT is at least 1")
	}
	chosen := strings.Split(*only, ",")
	for _, title := range chosen {
		if rows[title] == nil {
			return fmt.Errorf("there is no row %q: choose from %s", title, flag.Lookup("only").DefValue)
		}
	}
	var missed []error
	for _, title := range chosen {
		r, err := measure(ctx, title)
		if err != nil {
			return fmt.Errorf("row %s of %s: %w", title, *name, err)
		}
		fmt.Printf("%-10s %-8s %s\n", title, *name, r.figures)
		if *name != "this" || r.goal == "" {
			continue
		}
		fmt.Printf("%-10s %-8s %s; met: %t\n", title, "goal", r.goal, r.met)
		if !r.met && !*soft {
			missed = append(missed, fmt.Errorf("row %s has missed its goal", title))
		}
	}
	return errors.Join(missed...)
}

// measure runs a row on a new network and cluster.
func measure(ctx context.Context, title string) (result, error) {
	dir, err := os.MkdirTemp("", "links")
	if err != nil {
		return result{}, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	c := &cluster{system: new(ringcore), dir: dir, logs: filepath.Join(*results, *name+"-"+title)}
	if *name == "etcd" {
		c.system = newEtcd()
	}
	defer c.net.close()
	if err := c.net.open(); err != nil {
		return result{}, err
	}
	defer c.close()
	if err := c.open(ctx); err != nil {
		return result{}, err
	}
	r, err := rows[title](ctx, c)
	return r, errors.Join(err, ctx.Err())
}
