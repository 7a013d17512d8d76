//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/ringcore/ringcore/client"
)

const partitions = 64

type ringcore struct{ client *client.Client }

func (*ringcore) arguments(place int) []string {
	args := []string{"start", "--insecure", "--addr", address(place, peerPort), "--zone", fmt.Sprint("z", place+1)}
	if place > 0 {
		args = append(args, "--join", address(0, peerPort))
	}
	return args
}

func (*ringcore) ready(ctx context.Context, place int) error {
	_, err := ask(ctx, http.MethodGet, place, "/readyz")
	return err
}

func (r *ringcore) connect(ctx context.Context) error {
	var members []struct{ Slots int }
	var moving struct {
		Active  []json.RawMessage
		Waiting int
	}
	err := errors.Join(r.ready(ctx, far), decode(ctx, "/v1/members", &members), decode(ctx, "/v1/transfers", &moving))
	if err != nil {
		return err
	}
	slots := 0
	for _, m := range members {
		slots += m.Slots
	}
	if slots < places*partitions || len(moving.Active)+moving.Waiting > 0 {
		return errors.New("partitions still move")
	}
	r.client, err = client.Open(ctx, client.Config{Addrs: []string{address(0, peerPort)}})
	return err
}

func decode(ctx context.Context, path string, into any) error {
	body, err := ask(ctx, http.MethodGet, 0, path)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

func (r *ringcore) disconnect() {
	if r.client != nil {
		_ = r.client.Close()
	}
}

func (r *ringcore) put(ctx context.Context, key string, value []byte) error {
	deadline, _ := ctx.Deadline()
	return r.client.Put(ctx, "default", []byte(key), value, client.WriteOptions{Timeout: time.Until(deadline)})
}

func (*ringcore) drain(ctx context.Context, place int) error {
	_, err := ask(ctx, http.MethodPost, place, fmt.Sprintf("/v1/nodes/n%d/drain", place+1))
	return err
}

func (*ringcore) elections(ctx context.Context, at ...int) (total int, err error) {
	for _, place := range at {
		won, err := metric(ctx, place, "ringcore_exact_elections_total")
		if err != nil {
			return 0, err
		}
		total += won
	}
	return total, nil
}
