package applications

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

const sagaTraceID = "0af7651916cd43dd8448eb211c80319c"

// A saga goes from a command through a timer, a question and its answer to a task and its result.
var (
	sagaBegin  = typed.Command[int, int]{Service: "sagas", Name: "begin"}
	sagaWake   = typed.Command[int, int]{Service: "sagas", Name: "wake"}
	sagaTell   = typed.Command[int, int]{Service: "sagas", Name: "tell"}
	sagaHear   = typed.Command[typed.Answer[int], int]{Service: "sagas", Name: "hear"}
	sagaTravel = typed.Task[int, int]{Service: "sagas", Name: "travel", Then: sagaEnd}
	sagaEnd    = typed.Command[int, int]{Service: "sagas", Name: "end"}
	sagaRead   = typed.Query[int, int]{Service: "sagas", Name: "read"}

	sagaCurse = typed.Command[int, int]{Service: "sagas", Name: "curse"} // sends so many messages that fail
	sagaFail  = typed.Command[int, int]{Service: "sagas", Name: "fail"}
)

// sagaStep is a handler that logs a line, and goes on with next.
func sagaStep[A any](next func(*ringcore.Tx) error) func(*ringcore.Tx, A) (int, error) {
	return func(tx *ringcore.Tx, _ A) (int, error) {
		tx.Logger().Info("step")
		return 0, next(tx)
	}
}

func sagaService() ringcore.Service {
	return typed.Service("sagas",
		sagaBegin.By(sagaStep[int](func(tx *ringcore.Tx) error { return sagaWake.At(tx, "dawn", tx.Now().Add(5*time.Second), 0) })),
		sagaWake.By(sagaStep[int](func(tx *ringcore.Tx) error { return sagaTell.Ask(tx, "bob", 0, sagaHear, "") })),
		sagaTell.By(sagaStep[int]((*ringcore.Tx).Err)),
		sagaHear.By(sagaStep[typed.Answer[int]](func(tx *ringcore.Tx) error { return sagaTravel.Start(tx, 0) })),
		sagaTravel.By(func(ctx context.Context, run typed.Run, _ int) (int, error) {
			if run.Attempt == 1 {
				return 0, errors.New("storm")
			}
			typed.Logger(ctx).Info("step")
			return 0, nil
		}),
		sagaEnd.By(sagaStep[int]((*ringcore.Tx).Err)),
		sagaRead.By(sagaStep[int]((*ringcore.Tx).Err)),
		sagaCurse.By(func(tx *ringcore.Tx, count int) (_ int, err error) {
			for range count {
				err = errors.Join(err, sagaFail.Send(tx, "bob", 0))
			}
			return 0, err
		}),
		sagaFail.By(func(*ringcore.Tx, int) (int, error) { return 0, typed.Permanent(errors.New("cursed")) }),
	)
}

// sagaBook is the log and the tracer of all nodes. A span that ends adds a line with its path from the root.
type sagaBook struct {
	mu    sync.Mutex
	lines []string
	paths []string // by the number of the span, less one
}

func (b *sagaBook) config() node.Config {
	return node.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{sagaService()}, Tracer: b, Logger: slog.New(slog.NewTextHandler(b, nil))}
}

func (b *sagaBook) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, string(line))
	return len(line), nil
}

func (b *sagaBook) Start(parent *ringcore.Trace, name string, _ ringcore.SpanInfo) ringcore.Span {
	if !parent.Sampled() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &sagaSpan{book: b, trace: *parent, path: b.paths[binary.BigEndian.Uint64(parent.Span[:])-1] + " > " + name}
	b.paths = append(b.paths, s.path)
	binary.BigEndian.PutUint64(s.trace.Span[:], uint64(len(b.paths)))
	return s
}

// with returns the lines that have all the parts.
func (b *sagaBook) with(parts ...string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(b.lines), func(line string) bool { return testcluster.Mentions(line, parts...) != nil })
}

func (b *sagaBook) want(t *testing.T, count int, parts ...string) {
	t.Helper()
	if got := b.with(parts...); len(got) != count {
		t.Fatalf("%d lines have %q, want %d, in:\n%s", len(got), parts, count, strings.Join(b.with("sagas"), ""))
	}
}

type sagaSpan struct {
	book  *sagaBook
	trace ringcore.Trace
	path  string
}

func (s *sagaSpan) Trace() *ringcore.Trace { return &s.trace }

func (s *sagaSpan) End(code ringcore.Code) { fmt.Fprintf(s.book, "%s: %v\n", s.path, code) }

func TestLogsAndTracesFollowDeferredCalls(t *testing.T) {
	book := &sagaBook{paths: []string{"sagas"}}
	testcluster.Simulate(t, 3, book.config(), func(t *testing.T, c *testcluster.Cluster) {
		traced := ringcore.WithTrace(t.Context(), ringcore.ParseTrace("00-"+sagaTraceID+"-0000000000000001-01"))
		_, err := sagaBegin.Do(traced, c.Node(0), "ann", 0)
		c.Must(err)
		_, err = sagaRead.Do(traced, c.Node(0), "ann", 0)
		c.Must(err)
		c.Request(c.Node(0), "POST", "/v1/services/sagas/begin/eve", "0")
		c.Kill(c.LeaderOf("sagas", "", "ann"))
		time.Sleep(15 * time.Second)

		const trace = " trace=" + sagaTraceID
		for _, line := range []string{
			"key=ann method=begin" + trace,
			"key=ann method=read" + trace,
			"key=ann method=wake" + trace + " kind=timer try=1",
			"key=bob method=tell" + trace + " kind=message try=1",
			"key=ann method=hear" + trace + " kind=message try=1",
			"key=ann method=travel" + trace + " kind=task try=1 err=storm",
			"key=ann method=travel" + trace + " kind=task try=2",
			"key=ann method=end" + trace + " kind=result try=1",
			"key=eve method=begin",
			"key=eve method=end kind=result try=1",
		} {
			book.want(t, 1, "service=sagas "+line+"\n")
		}
		const path = "vnode command > timer wake > message tell > message hear"
		book.want(t, 1, path+" > task travel: service_error")
		book.want(t, 1, path+" > result end: ok")
	})
}

func TestFailedTriesAreLoggedAtALimitedRate(t *testing.T) {
	book := new(sagaBook)
	testcluster.Simulate(t, 1, book.config(), func(t *testing.T, c *testcluster.Cluster) {
		for _, messages := range []int{50, 1} {
			_, err := sagaCurse.Do(t.Context(), c.Node(0), "ann", messages)
			c.Must(err)
			time.Sleep(11 * time.Second)
		}
		book.want(t, 11, "deferred call failed", "key=bob method=fail kind=message try=1 err=cursed")
		book.want(t, 1, "not_logged=40")
	})
}
