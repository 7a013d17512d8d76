package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
	"github.com/ringcore/ringcore/typed"
)

// effort says what a handler does before it answers.
type effort struct {
	Takes    time.Duration
	Computes bool // it keeps a core busy, instead of waiting

	SlowFrom, SlowUntil time.Time // a handler that begins between these takes slowdown times as long
}

const slowdown = 4

func (e effort) spend() {
	began := time.Now()
	if began.After(e.SlowFrom) && began.Before(e.SlowUntil) {
		e.Takes *= slowdown
	}
	if !e.Computes {
		time.Sleep(e.Takes)
	}
	for time.Since(began) < e.Takes {
		ring.HashKey("any", nil)
	}
}

var (
	ctx = context.Background()

	add     = typed.Command[effort, int]{Service: "busy", Name: "add"}
	count   = typed.Query[effort, int]{Service: "busy", Name: "count"}
	service = typed.Service("busy", add.By(typed.Update(onAdd)), count.By(onCount))
)

func onAdd(_ *ringcore.Tx, n *int, e effort) (int, error) {
	e.spend()
	*n++
	return *n, nil
}

func onCount(tx *ringcore.Tx, e effort) (int, error) {
	e.spend()
	n, _, err := typed.Records[int]{}.Get(tx, tx.Key())
	return n, err
}

// keysOfOnePartition returns n keys, once their partition has a leader.
func keysOfOnePartition(c *local.Cluster, n int) (keys []string, _ error) {
	for i := 0; len(keys) < n; i++ {
		key := fmt.Sprint("key", i)
		if ring.Locate(ring.HashKey("", []byte(key)), partitions) == 0 {
			keys = append(keys, key)
		}
	}
	_, err := count.Do(ctx, typed.Client(c.Client), keys[0], effort{})
	return keys, err
}

// post calls a method over HTTP at any node, so that most calls are forwarded.
func post(c *local.Cluster, method, key string, e effort) error {
	args, err := json.Marshal(e)
	if err != nil {
		return err
	}
	url := fmt.Sprintf("%s/v1/services/busy/%s/%s", local.AdminURL(rand.IntN(nodes)), method, key)
	reply, err := c.Web.Post(url, "application/json", bytes.NewReader(args))
	if err != nil {
		return fmt.Errorf("%w: %w", client.ErrMaybe, err)
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	switch {
	case reply.StatusCode == http.StatusOK:
		return nil
	case err != nil || bytes.Contains(body, []byte(`"maybe"`)):
		return client.ErrMaybe
	}
	return fmt.Errorf("%s: %.300s", reply.Status, body)
}
