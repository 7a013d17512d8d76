package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Two of four nodes are killed: first two of the three raft voters, then two that are forced out.
func TestExactBucketsWithoutMajorities(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	nodes := startThree(t, "", "--buckets", "exact", "--partitions", "16")
	nodes = append(nodes, startProcess(t, "n4", "--join", nodes[0].addr))
	settle(t, nodes...)
	saved(t, nodes...)
	owners := ownersAt(t, nodes[0])
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{nodes[0].addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	keys, values := make(map[int][]byte), make(map[int]string) // one of each partition
	for i := 0; len(keys) < len(owners); i++ {
		key := fmt.Append(nil, i)
		keys[int(ring.Locate(ring.HashKey("b", key), len(owners)))] = key
	}
	serves := func(p int, w client.Quorum) {
		t.Helper()
		until(t, fmt.Sprint("a read of ", owners[p]), func() error {
			obj, err := c.Get(t.Context(), "b", keys[p], client.ReadOptions{})
			if err != nil && !errors.Is(err, client.ErrNotFound) {
				return err
			}
			if string(obj.Value) != values[p] {
				t.Errorf("partition %d has %q, want %q", p, obj.Value, values[p])
			}
			return nil
		})
		values[p] += "x"
		until(t, fmt.Sprint("a write to ", owners[p]), func() error {
			return c.Put(t.Context(), "b", keys[p], []byte(values[p]), client.WriteOptions{W: w})
		})
	}
	allServe := func(w client.Quorum) {
		t.Helper()
		for p := range keys {
			serves(p, w)
		}
	}
	allServe(3)

	nodes[1].kill()
	nodes[2].kill()
	until(t, "raft has no leader", func() error {
		if _, leader, voters, err := raftOf(nodes[0]); err != nil || leader != "" {
			return fmt.Errorf("%s leads %v: %w", leader, voters, err)
		}
		return nil
	})
	minority := -1 // a partition with one replica left
	for p := range keys {
		if slices.Contains(owners[p], "n1") && slices.Contains(owners[p], "n4") {
			serves(p, 2)
		} else {
			minority = p
		}
	}
	key := keys[minority]
	until(t, "one replica answers only with R=1", func() error {
		_, exact := c.Get(t.Context(), "b", key, client.ReadOptions{})
		_, stale := c.Get(t.Context(), "b", key, client.ReadOptions{R: 1})
		if !errors.Is(exact, client.ErrQuorum) || stale != nil && !errors.Is(stale, client.ErrNotFound) {
			return fmt.Errorf("%w; with R=1: %w", exact, stale)
		}
		return nil
	})
	if c.Put(t.Context(), "b", key, []byte(values[minority]), client.WriteOptions{W: 1, Sloppy: true}) == nil {
		t.Errorf("one of %v takes a write", owners[minority])
	}
	nodes[1].restart()
	nodes[2].restart()
	allServe(3)

	nodes[2].kill()
	nodes[3].kill()
	for _, name := range []string{"n3", "n4"} {
		until(t, "the removal of "+name+" is staged", func() error {
			if _, said, code := nodes[0].ringcore("cluster", "force-remove", name, "--stopped"); code != exitOK {
				return errors.New(said)
			}
			return nil
		})
	}
	if warned := fmt.Sprint(planAt(t, nodes[0]).Warnings); !strings.Contains(warned, "may lose recent writes") {
		t.Errorf("the plan hides a possible loss: %s", warned)
	}
	until(t, "the plan is committed", func() error {
		if _, said, _ := nodes[0].ringcore("cluster", "commit"); len(planAt(t, nodes[0]).Changes) > 0 {
			return errors.New(said)
		}
		return nil
	})
	allServe(0)
	settle(t, nodes[:2]...)
	allServe(2)
}
