// Command transactor runs transactions and watches them, until it is interrupted. make soak NAME=resize builds it with the
// Go client of an older release. It fails if a change is missing or wrong, and else prints what it has counted.
//
//	transactor ADDRESS...
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/client"
)

const (
	bucket = "transactor"
	keys   = 24
)

var errWrong = errors.New("wrong")

type counts struct {
	Rounds    int    // transactions that the watcher has seen whole
	Gone      int    // watches that ended or were refused with position_gone
	SinceGone int    // rounds since the last of those
	Errors    int    // of other kinds
	Last      string // of those
}

func main() {
	running, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	c, err := client.Open(running, client.Config{Addrs: os.Args[1:], Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	var n counts
	for running.Err() == nil {
		switch err := watch(running, c, &n); {
		case errors.Is(err, errWrong):
			log.Fatal(err)
		case errors.Is(err, client.ErrPositionGone):
			n.Gone, n.SinceGone = n.Gone+1, 0
		case err != nil:
			n.Errors, n.Last = n.Errors+1, err.Error()
			time.Sleep(3 * time.Second) // a transaction in doubt ends before the next watch
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(n); err != nil {
		log.Fatal(err)
	}
}

// watch runs rounds under one watcher, until running ends.
func watch(running context.Context, c *client.Client, n *counts) error {
	w, err := c.Watch(context.Background(), bucket, nil, "")
	for err == nil && running.Err() == nil {
		if err = round(c, w); err == nil {
			n.Rounds, n.SinceGone = n.Rounds+1, n.SinceGone+1
		}
	}
	return err
}

// round adds one to all keys, which must be equal, and waits for their changes.
func round(c *client.Client, w *client.Watcher) error {
	ctx, cancel := context.WithTimeout(context.Background(), 45*time.Second)
	defer cancel()
	var next string
	err := c.Transact(ctx, func(tx *client.Tx) error {
		for key := range keys {
			value, _ := tx.Get(bucket, fmt.Append(nil, key)) // Transact reports a failed read
			have, _ := strconv.Atoi(string(value))
			if key > 0 && strconv.Itoa(have+1) != next {
				return fmt.Errorf("%w: key %d has %d, and the one before will get %s", errWrong, key, have, next)
			}
			next = strconv.Itoa(have + 1)
			tx.Put(bucket, fmt.Append(nil, key), []byte(next))
		}
		return nil
	})
	for seen := map[string]bool{}; err == nil && len(seen) < keys; {
		var change client.Change
		switch change, err = w.Next(ctx); {
		case ctx.Err() != nil:
			return fmt.Errorf("%w: the watcher has seen %d of %d changes, and no error", errWrong, len(seen), keys)
		case err == nil && (seen[string(change.Key)] || string(change.Value) != next):
			return fmt.Errorf("%w: the watcher has seen key %s change to %s, and expects each once with %s", errWrong, change.Key, change.Value, next)
		}
		seen[string(change.Key)] = true
	}
	return err
}
