package rounds

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func sample(t testing.TB) []byte {
	var b bytes.Buffer
	w, err := NewWriter(&b, &Head{Partitions: 8})
	item := func(p int, key string, deleted bool) error {
		return w.Item("kv", p, &wire.Item{Key: []byte(key), Stamp: wire.Stamp{Time: 7}, Deleted: deleted})
	}
	err = errors.Join(err, w.KeepAlive(), item(1, "b", false), w.KeepAlive(), item(1, "c", true), item(1, "a", false), item(7, "a", false),
		w.End(&Round{Cursor: Cursor{Token: "t"}}))
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestStream(t *testing.T) {
	stream, got := sample(t), ""
	r, err := Read(bytes.NewReader(stream), func(h *Head) error {
		got += fmt.Sprint(h.Partitions, ":")
		return nil
	}, func(service string, p int, it *wire.Item) error {
		got += fmt.Sprintf(" %s/%d/%s/%v", service, p, it.Key, it.Deleted)
		return nil
	})
	if want := "8: kv/1/b/false kv/1/c/true kv/1/a/false kv/7/a/false"; err != nil || got != want {
		t.Errorf("read %q, %v; want %q", got, err, want)
	}
	if r.Records != 4 || r.Bytes != 4 || r.Newest != 7 || r.Cursor.Token != "t" {
		t.Errorf("the round is %+v", r)
	}
	for n := range stream {
		if _, err := Read(bytes.NewReader(stream[:n]), nil, nil); !errors.Is(err, wire.ErrBlocks) {
			t.Fatalf("the first %d bytes: %v", n, err)
		}
	}
}

func TestMalformedStreams(t *testing.T) {
	const head, part, round = `H{"partitions":8}`, `P{"service":"kv"}`, `R{}`
	for name, blocks := range map[string][]string{
		"no head":            {part, round},
		"two heads":          {head, head, round},
		"no ring":            {`H{"partitions":3}`, round},
		"no part":            {head, "I", round},
		"no such partition":  {head, `P{"service":"kv","partition":8}`, round},
		"no round":           {head, part, "I"},
		"item after round":   {head, part, round, "I"},
		"of a newer version": {head, "Z{}", round},
	} {
		var b bytes.Buffer
		w := wire.NewBlockWriter(&b)
		for _, block := range blocks {
			if block == "I" {
				_ = w.Item(&wire.Item{Key: []byte("k")})
			} else {
				_ = w.Block(wire.BlockKind(block[0]), []byte(block[1:]))
			}
		}
		_ = w.End()
		if _, err := Read(&b, nil, nil); !errors.Is(err, wire.ErrBlocks) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestErrorKeepsItsCode(t *testing.T) {
	var b bytes.Buffer
	_ = wire.NewBlockWriter(&b).Block(wire.BlockError, []byte(`{"code":"position_gone","detail":"why"}`))
	if _, err := Read(&b, nil, nil); !errors.Is(err, &wire.Error{Code: wire.PositionGone}) {
		t.Error(err)
	}
}
