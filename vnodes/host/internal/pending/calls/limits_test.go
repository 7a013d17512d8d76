package calls

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

func TestLimitsTurnNewWorkAwayFirst(t *testing.T) {
	const runaway = 7
	overload := &wire.Error{Code: wire.Overload}
	withRunaway := Counts{Bytes: MaxPending + 1, chains: chainSizes{{runaway, MaxPending + 1}}}
	for name, tc := range map[string]struct {
		counts Counts
		limit  Limit
		root   uint32
		freed  int
		want   error
	}{
		"a caller":                        {counts: Counts{Bytes: MaxPending + 1}, limit: ForCaller, want: overload},
		"a message, before its limit":     {counts: Counts{Bytes: maxArrived}, limit: ForArrival},
		"a message":                       {counts: Counts{Bytes: maxArrived + 1}, limit: ForArrival, freed: 1, want: ErrNoRoom},
		"a message, beside full outboxes": {counts: Counts{Bytes: maxReserve, outgoing: maxReserve}, limit: ForArrival, freed: 1},
		"growth, while messages wait":     {counts: Counts{Bytes: maxArrived + 1}, limit: ForDeferred},
		"growth":                          {counts: Counts{Bytes: maxGrown + 1}, limit: ForDeferred, want: ErrRunaway},
		"a kill, while nothing grows":     {counts: Counts{Bytes: maxGrown + 1}, limit: ForReserve},
		"the end of the reserve":          {counts: Counts{Bytes: maxReserve + 1}, limit: ForReserve, want: overload},
		"a next step":                     {counts: Counts{Bytes: 2 * maxReserve}, limit: ForDeferred, freed: 1},
		"a runaway chain":                 {counts: withRunaway, limit: ForDeferred, root: runaway, want: ErrRunaway},
		"an operator's retry":             {counts: withRunaway, limit: ForRetried, root: runaway},
		"too many retries":                {counts: Counts{Bytes: maxRetried + 1}, limit: ForRetried, want: ErrRunaway},
		"a chain beside it":               {counts: withRunaway, limit: ForDeferred, root: 8},
		"a caller beside it":              {counts: withRunaway, limit: ForCaller},
	} {
		store := Store{Limit: tc.limit, Freed: &tc.freed}
		err := store.admit(&state{Counts: tc.counts}, &Call{Lane: hidden.Tasks, Kind: Task}, Chain{Root: tc.root}, 100)
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

func TestRetentionOfAnOlderReleaseIsNoBacklog(t *testing.T) {
	store := Store{Tx: hiddentest.New().Tx(), Partitions: 8}
	err := store.Add(Call{Lane: hidden.Queue, Kind: Timer, Name: "workflow.forget", Owner: hidden.Owner{Key: []byte("k")}})
	s := store.state()
	numbers := s.numbers()
	var older []byte
	for _, n := range numbers[:10] {
		older = binary.AppendVarint(older, *n)
	}
	store.Tx.Put([]byte(hidden.StateKey), older)
	if c := store.Counts(); err != nil || c.Timers != 1 || c.Bytes == 0 || c.Backlog() != 0 {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestGrowingChainIsFoundAmongOthers(t *testing.T) {
	sizes := make(sizes, len(chainSizes{}))
	growing := Chain{Root: 1}
	for i := range uint32(1000) {
		for j := range uint32(10) {
			sizes.add(Chain{Root: 2 + 10*i + j}, 100, largeChain)
		}
		sizes.remove(growing, 100)
		sizes.add(growing, 100, largeChain)
		sizes.add(growing, 100, largeChain)
	}
	if size := sizes.of(growing); size < 90_000 || size > 100_100 {
		t.Errorf("a chain of 100,100 bytes is listed with %d", size)
	}
}

func TestChainReadsBackAndAnOlderReleaseSkipsIt(t *testing.T) {
	chain := Chain{Root: 0xfedcba98, Rank: 63, OfGroup: true}
	if trace, rest := calltrace.Parse(append(appendChain(nil, chain), "why"...)); trace != nil || string(rest) != "why" {
		t.Errorf("an older release reads %v and %q", trace, rest)
	}
	traced := &calltrace.Link{Parent: wire.Trace{ID: [16]byte{1}, Span: [8]byte{1}, Flags: 1}}
	for _, trace := range []*calltrace.Link{nil, traced} {
		c := Call{Lane: hidden.Tasks, Kind: Task, Trace: trace, Chain: chain, Claim: Claim{Token: 5}, Error: "why"}
		got, err := Parse(c.RecordKey(), c.Value())
		if err != nil || got.Chain != chain || got.Trace.Encode() != trace.Encode() || got.Error != c.Error || ClaimOf(c.Value()) != c.Claim {
			t.Errorf("%+v, %v", got, err)
		}
	}
}

func TestTraceStateIsStoredBesideTheOtherFields(t *testing.T) {
	trace := &calltrace.Link{Parent: wire.Trace{ID: [16]byte{1}, Span: [8]byte{1}, State: "a=1;2"}}
	for _, last := range []LastCommand{{}, {Number: 3, Reply: "done"}} {
		c := Call{Lane: hidden.Tasks, Kind: Task, Trace: trace, Chain: Chain{Root: 1}, Claim: Claim{Token: 5}, Last: last, Error: "why"}
		got, err := Parse(c.RecordKey(), c.Value())
		if err != nil || *got.Trace != *trace || got.Last != last || got.Error != c.Error || ClaimOf(c.Value()) != c.Claim {
			t.Errorf("%+v is read as %+v: %v", c, got, err)
		}
	}
}
