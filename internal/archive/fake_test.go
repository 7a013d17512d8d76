package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// fakeCluster is a Source that remembers all its writes. Its position is their number.
type fakeCluster struct {
	mu       sync.Mutex
	id       string
	standby  bool
	writes   []write
	oldest   int           // the position from which it can continue
	partTime time.Duration // that each part of a base takes

	archive   string    // the id of the one that it says it writes
	condition Condition // as it was last told
}

type write struct {
	key string // its value is the write's number
	at  time.Time
}

const keys = 5

func (c *fakeCluster) locked(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

// load writes a key every 700 ms, never at the moment of a round, for d.
func (c *fakeCluster) load(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(700*time.Millisecond + time.Nanosecond)
		c.locked(func() { c.writes = append(c.writes, write{fmt.Sprint(len(c.writes) * 7 / 3 % keys), time.Now()}) })
	}
}

func (c *fakeCluster) stateAt(t time.Time) map[string]uint64 {
	state := map[string]uint64{}
	c.locked(func() {
		for i, w := range c.writes {
			if !w.at.After(t) {
				state[w.key] = uint64(i + 1)
			}
		}
	})
	return state
}

func (c *fakeCluster) Cluster(context.Context) (is Cluster, _ error) {
	c.locked(func() { is = Cluster{ID: c.id, Standby: c.standby, Archive: c.archive} })
	return is, nil
}

func (c *fakeCluster) Upkeep(now Condition) { c.locked(func() { c.condition = now }) }

func (c *fakeCluster) Round(_ context.Context, _ string, last *Head, blocks io.Writer) (Round, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	from := len(c.writes)
	if last != nil {
		if from, _ = strconv.Atoi(string(last.Position)); from < c.oldest {
			return Round{}, ErrStartOver
		}
	}
	out := wire.NewBlockWriter(blocks)
	for i := from; i < len(c.writes); i++ {
		_ = out.Item(&wire.Item{Key: []byte(c.writes[i].key), Stamp: wire.Stamp{Time: uint64(i + 1)}})
	}
	now := time.Now()
	return Round{Cluster: c.id, Begun: now, Fixed: now, End: c.standby, Position: c.position(), Records: int64(len(c.writes) - from)}, out.End()
}

func (c *fakeCluster) position() json.RawMessage { return fmt.Append(nil, len(c.writes)) }

// Base reads each key at another moment.
func (c *fakeCluster) Base(context.Context) (parts []Part, _ error) {
	for k := range keys {
		parts = append(parts, func(ctx context.Context, blocks io.Writer) (Round, error) {
			system.Sleep(ctx, c.partTime)
			var r Round
			out, key := wire.NewBlockWriter(blocks), fmt.Sprint(k)
			if n, ok := c.stateAt(time.Now())[key]; ok {
				_ = out.Item(&wire.Item{Key: []byte(key), Stamp: wire.Stamp{Time: n}})
				r.Records++
			}
			return r, out.End()
		})
	}
	return parts, nil
}

// site is a cluster and its archive, in a synctest bubble.
type site struct {
	*fakeCluster
	t      *testing.T
	memory *store.Memory
	config Archiver
}

func newSite(t *testing.T) *site {
	s := &site{fakeCluster: &fakeCluster{id: "a", partTime: 900 * time.Millisecond}, t: t, memory: store.NewMemory()}
	s.config = Archiver{Folder: store.Folder{Store: s.memory, Path: "p"}, Source: s.fakeCluster}
	return s
}

// running is an Archiver that runs.
type running struct {
	kill context.CancelFunc
	wait func() error
}

func (r running) stop() error {
	r.kill()
	if err := r.wait(); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func (s *site) start() running {
	ctx, kill := context.WithCancel(s.t.Context())
	done, config := make(chan error), s.config
	go func() { done <- config.Run(ctx) }()
	r := running{kill, sync.OnceValue(func() error { return <-done })}
	s.t.Cleanup(func() { r.stop() })
	return r
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) open() *Archive {
	s.t.Helper()
	a, err := Open(s.t.Context(), s.config.Folder)
	s.must(err)
	return a
}

func (s *site) last() *Head {
	s.t.Helper()
	h, err := s.open().Last(s.t.Context())
	s.must(err)
	return h
}

// spans returns the last segment of each base that can be restored, and why others cannot.
func (s *site) spans() (ends []*Head, _ error) {
	survey, err := s.open().Survey(s.t.Context())
	s.must(err)
	for _, span := range survey.Spans {
		ends = append(ends, span.End)
	}
	for _, loss := range survey.Losses {
		err = errors.Join(err, loss.Err)
	}
	return ends, err
}

func (s *site) files(dir string) (names []string) {
	for f, err := range s.config.Folder.At(dir).List(s.t.Context(), "") {
		s.must(err)
		names = append(names, f.Name)
	}
	return names
}

// restore returns the state at a moment, which it checks against the cluster's history.
func (s *site) restore(at time.Time) (*Plan, error) {
	s.t.Helper()
	a, ctx := s.open(), s.t.Context()
	p, err := a.Plan(ctx, at)
	if err == nil {
		err = a.Verify(ctx, p, nil)
	}
	if err != nil {
		return nil, err
	}
	state := map[string]uint64{}
	merge := func(segment *Segment) error {
		return segment.Read(ctx, func(blocks io.Reader) error {
			for in := wire.NewBlockReader(blocks); ; {
				it, err := in.Item(nil)
				if err != nil {
					return nil // Verify has checked it
				}
				state[string(it.Key)] = max(state[string(it.Key)], it.Stamp.Time)
			}
		})
	}
	s.must(errors.Join(a.EachPart(ctx, p.Base, 1, merge), a.Each(ctx, p.From, p.To, merge)))
	if want := s.stateAt(p.To.Fixed); !maps.Equal(state, want) {
		s.t.Fatalf("segment %d restores %v, want %v", p.To.Number, state, want)
	}
	return p, nil
}

// wantRestored checks that the state at most lag before at is restored, and nothing later.
func (s *site) wantRestored(at time.Time, lag time.Duration) {
	s.t.Helper()
	p, err := s.restore(at)
	s.must(err)
	if p.To.Fixed.After(at) || p.To.Fixed.Before(at.Add(-lag)) && !maps.Equal(s.stateAt(p.To.Fixed), s.stateAt(at.Add(-lag))) {
		s.t.Fatalf("for %s, the state of %s is restored", at.Format(time.StampMilli), p.To.Fixed.Format(time.StampMilli))
	}
}

func wantError(t *testing.T, err, cause error, says string) {
	t.Helper()
	if !errors.Is(err, cause) || !strings.Contains(err.Error(), says) {
		t.Errorf("got %v; want %v, with %q", err, cause, says)
	}
}
