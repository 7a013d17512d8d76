package applications

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// replicasOfK returns the nodes that have the key k of a bucket.
func replicasOfK(c *testcluster.Cluster, bucket string) (nodes []*node.Node) {
	meta := c.Node(0).Parts().Meta
	for _, r := range meta.Ring().Assignments[c.Node(0).Locate(bucket, []byte("k"))].Replicas {
		nodes = append(nodes, c.Named(meta.State().NameOf(r.Node)))
	}
	return nodes
}

// loseWrites has two of three replicas acknowledge writes, and then forces both out of a cluster of five.
func loseWrites(t *testing.T, c *testcluster.Cluster, replicas []*node.Node, kind string, write func()) {
	c.AwaitIdle()
	c.Stop(replicas[2])
	write()
	for _, lost := range replicas[:2] {
		time.Sleep(45 * time.Second) // raft replaces a voter that is down, and so keeps its majority
		c.Wipe(lost)
	}
	n := c.Restart(replicas[2])
	time.Sleep(15 * time.Second) // a node that still seems up is not removed
	for _, lost := range replicas[:2] {
		change := admin.ChangeRequest{Kind: kind, Node: lost.Name(), Stopped: new(true), AcceptLoss: true}
		if kind == "force-replace" {
			change.Node = ""
			change.Old = lost.Name()
			change.New = c.StageJoin(n).Name()
		}
		_, err := n.Admin().Change(t.Context(), change)
		c.Must(err)
	}
	plan, err := n.Admin().Plan(t.Context())
	c.Must(err)
	c.Must(n.Admin().CommitPlan(t.Context(), plan.Plan))
	c.Settle()
}

func TestWatcherLearnsOfLostChanges(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for name, story := range map[string]struct {
		kind          string
		before, after int // the partitions that the ring gets, around the new writes
	}{
		"removed":          {kind: "force-remove"},
		"replaced":         {kind: "force-replace"},
		"resized, written": {kind: "force-remove", before: 16},
		"written, resized": {kind: "force-remove", after: 16},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Simulate(t, 5, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
				replicas := replicasOfK(c, "default")
				n := c.Others(replicas...)[0]
				want := func(w *client.Watcher, values ...string) {
					t.Helper()
					for _, value := range values {
						if change, err := w.Next(t.Context()); string(change.Value) != value {
							t.Fatalf("got %q, want %q: %v", change.Value, value, err)
						}
					}
				}
				w, err := c.Client(client.Config{}).Watch(t.Context(), "default", []byte("k"), "")
				c.Must(err)
				start := w.Position()
				c.PutAt(n, "k", "kept")
				loseWrites(t, c, replicas, story.kind, func() {
					c.PutAt(n, "k", "lost")
					want(w, "kept", "lost")
				})
				if story.before != 0 {
					c.Resize(story.before)
				}
				c.PutAt(n, "k", "new")
				c.PutAt(n, "k", "newer")
				for i := range 100 {
					c.PutAt(n, fmt.Sprint(i), "for the other partitions")
				}
				if story.after != 0 {
					c.Resize(story.after)
				}
				early, err := n.KV().Watch(t.Context(), "default", []byte("k"), start)
				c.Must(err)
				want(early, "kept", "new", "newer")
				if _, err := n.KV().Watch(t.Context(), "default", []byte("k"), w.Position()); !errors.Is(err, client.ErrPositionGone) {
					t.Errorf("a resume after a lost change: %v", err)
				}
				if change, err := w.Next(t.Context()); !errors.Is(err, client.ErrPositionGone) {
					t.Errorf("the watcher of the lost change gets %q, %v", change.Value, err)
				}
				resumed, err := n.KV().Watch(t.Context(), "default", []byte("k"), early.Position())
				c.Must(err)
				c.PutAt(n, "k", "last")
				want(resumed, "last")
			})
		})
	}
}

// logEdit is one command of the service of logStory. Its fields apply in order.
type logEdit struct {
	Purge       bool
	DeleteBelow int
	From, To    int // the lines that it puts
}

var editLog = typed.Command[logEdit, bool]{Service: "log", Name: "edit"}

func lineKey(i int) string { return fmt.Sprintf("%04d", i) }

func onEditLog(tx *ringcore.Tx, e logEdit) (bool, error) {
	if e.Purge {
		tx.Purge()
	}
	tx.Fail(streamMap.DeleteRange(tx, "", lineKey(e.DeleteBelow)))
	for i := max(e.From, 1); i <= e.To; i++ {
		tx.Fail(streamMap.Put(tx, lineKey(i), i))
	}
	return true, nil
}

type logStory struct {
	*testcluster.Cluster
	t *testing.T
}

func tellOfLog(t *testing.T, name string, nodes int, story func(logStory)) {
	lines := func(tx *ringcore.Tx, from string) (iter.Seq2[string, int], error) {
		return streamMap.Ascend(tx, from, ""), nil
	}
	cfg := node.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{typed.Service("log", editLog.By(onEditLog), streamLines.By(lines))}}
	t.Run(name, func(t *testing.T) {
		testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) { story(logStory{c, t}) })
	})
}

func (s logStory) edit(edits ...logEdit) {
	s.t.Helper()
	for _, e := range edits {
		_, err := editLog.Do(s.t.Context(), typed.Client(s.Client(client.Config{})), "k", e)
		s.Must(err)
	}
}

// follow returns the checks of a subscriber's next lines, and of its end.
func (s logStory) follow(after string) (wantLines func(from, to int), wantGone func()) {
	return s.followOn(typed.Client(s.Client(client.Config{})), after)
}

func (s logStory) followOn(caller typed.Caller, after string) (wantLines func(from, to int), wantGone func()) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute)
	next, stop := iter.Pull2(streamLines.Follow(ctx, caller, "k", after))
	s.t.Cleanup(stop)
	s.t.Cleanup(cancel)
	wantLines = func(from, to int) {
		s.t.Helper()
		for i := from; i <= to; i++ {
			if e, err, _ := next(); e.Value != i {
				s.t.Fatalf("got %v, want line %d: %v", e, i, err)
			}
		}
	}
	return wantLines, func() {
		s.t.Helper()
		if e, err, _ := next(); !errors.Is(err, ringcore.ErrPositionGone) {
			s.t.Fatalf("got %v, %v, want position_gone", e, err)
		}
		if e, err, more := next(); more {
			s.t.Fatalf("after position_gone: %v, %v", e, err)
		}
	}
}

func TestStreamEndsWhenItsHistoryIsReset(t *testing.T) {
	for name, edits := range map[string][]logEdit{
		"purge, more lines":  {{Purge: true}, {To: 6}},
		"purge, fewer lines": {{Purge: true}, {To: 1}},
		"in one command":     {{Purge: true, To: 6}},
		"purge, then edits":  {{Purge: true}, {To: 6}, {To: 6}},
		"large purge":        {{From: 4, To: 700}, {Purge: true, To: 6}},
		"deleted range":      {{DeleteBelow: 9}, {To: 6}},
	} {
		tellOfLog(t, name, 1, func(s logStory) {
			s.edit(logEdit{To: 3})
			wantLines, wantGone := s.follow("")
			wantLines(1, 3)
			s.edit(edits...)
			wantGone()
			wantLines, _ = s.follow("")
			wantLines(1, edits[len(edits)-1].To)
		})
	}
	tellOfLog(t, "resumed after the purge", 1, func(s logStory) {
		s.edit(logEdit{To: 3}, logEdit{Purge: true}, logEdit{To: 2})
		_, wantGone := s.follow(lineKey(3))
		wantGone()
	})
	tellOfLog(t, "resumed by HTTP before the purge", 1, func(s logStory) {
		s.edit(logEdit{To: 3})
		wantEvents, disconnect := streamEvents(s.t, s.Cluster, s.Node(0), "")
		defer disconnect()
		wantEvents("retry: 2000")
		s.edit(logEdit{Purge: true, To: 6})
		wantEvents("id:", "event: problem")
	})
	tellOfLog(t, "switch-over, then restore", 1, func(s logStory) {
		backup := filepath.Join(s.t.TempDir(), "backup")
		s.edit(logEdit{To: 2})
		s.Must(s.TryBackup(s.Node(0), backup, ""))
		site := &struct{ typed.Caller }{typed.Client(s.Client(client.Config{}))}
		wantLines, wantGone := s.followOn(site, "")
		wantLines(1, 2)
		s.SwitchOver()
		site.Caller = typed.Client(s.Client(client.Config{}))
		s.edit(logEdit{From: 3, To: 3})
		wantLines(3, 3)
		s.Rebuild(backup)
		site.Caller = typed.Client(s.Client(client.Config{}))
		s.edit(logEdit{From: 3, To: 6})
		wantGone()
	})
	tellOfLog(t, "lost writes", 5, func(s logStory) {
		s.edit(logEdit{To: 2})
		wantLines, wantGone := s.follow("")
		loseWrites(s.t, s.Cluster, replicasOfK(s.Cluster, ""), "force-remove", func() {
			s.edit(logEdit{From: 3, To: 3})
			wantLines(1, 3)
		})
		s.edit(logEdit{From: 3, To: 6})
		wantGone()
	})
}

func TestStreamOutlastsEditsAndTrims(t *testing.T) {
	tellOfLog(t, "lines", 1, func(s logStory) {
		s.edit(logEdit{To: 700})
		wantLines, _ := s.follow("")
		wantLines(1, 700)
		for i, e := range []logEdit{{To: 700}, {DeleteBelow: 600, From: 690, To: 701}, {DeleteBelow: 703}, {Purge: true}} {
			line := 701 + i
			s.edit(e, logEdit{From: line, To: line})
			wantLines(line, line)
			wantResumed, _ := s.follow(lineKey(line - 1))
			wantResumed(line, line)
		}
		s.Resize(16)
		s.edit(logEdit{From: 705, To: 705})
		wantLines(705, 705)
	})
}

func TestStreamOutlastsAPutInAJoinedMap(t *testing.T) {
	hidden := typed.Map[bool]{Name: "hidden"}
	hide := typed.Command[int, bool]{Service: "log", Name: "hide"}
	onHide := func(tx *ringcore.Tx, line int) (bool, error) { return true, hidden.Put(tx, lineKey(line), true) }
	shown := func(tx *ringcore.Tx, from string) (iter.Seq2[string, int], error) {
		isHidden := maps.Collect(hidden.Ascend(tx, from, ""))
		return func(yield func(string, int) bool) {
			for key, line := range streamMap.Ascend(tx, from, "") {
				if !isHidden[key] && !yield(key, line) {
					return
				}
			}
		}, nil
	}
	service := typed.Service("log", editLog.By(onEditLog), hide.By(onHide), streamLines.By(shown))
	cfg := node.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{service}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := logStory{c, t}
		s.edit(logEdit{To: 2})
		wantLines, _ := s.follow("")
		wantLines(1, 2)
		_, err := hide.Do(t.Context(), c.Node(0), "k", 2)
		s.Must(err)
		s.edit(logEdit{From: 3, To: 3})
		wantLines(3, 3)
	})
}

// browse reads the stream for a second, as an EventSource does. It returns the events' data, and the id to reconnect with.
func (s logStory) browse(lastID string) (data, nextID string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.Node(0).Info().HTTPAddr+"/v1/services/log/lines/k", nil)
	s.Must(err)
	req.Header.Set("Accept", "text/event-stream")
	req.Header.Set("Cache-Control", "no-cache")
	req.Header.Set("User-Agent", "Mozilla/5.0")
	req.Header.Set("Last-Event-ID", lastID)
	res, err := s.HTTP().Do(req)
	s.Must(err)
	defer res.Body.Close()
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		switch field, value, _ := strings.Cut(lines.Text(), ":"); field {
		case "data":
			data += value
		case "id":
			lastID = strings.TrimSpace(value)
		}
	}
	return strings.TrimSpace(data), lastID
}

func TestBrowserLearnsOfAPurgeWhileItWasAway(t *testing.T) {
	tellOfLog(t, "lines", 1, func(s logStory) {
		var data, id string
		for _, visit := range []struct {
			after logEdit
			want  string
		}{
			{logEdit{To: 2}, "1 2"},
			{logEdit{To: 3}, "3"},
			{logEdit{Purge: true, To: 6}, `{"code":"position_gone"`},
			{logEdit{}, "1 2 3 4 5 6"},
		} {
			s.edit(visit.after)
			data, id = s.browse(id)
			if !strings.HasPrefix(data, visit.want) {
				s.t.Fatalf("after %+v the browser gets %q, want %q", visit.after, data, visit.want)
			}
		}
	})
}

func TestOnlyReplicaIsNotReplacedInAPartition(t *testing.T) {
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		for bucket, change := range map[string]wire.BucketChange{
			"exact":  {Exact: new(wire.SwitchOf(true))},
			"strict": {Sloppy: new(wire.SwitchOf(false))},
		} {
			_, err := c.Node(0).Admin().SetBucket(t.Context(), bucket, change)
			c.Must(err)
			c.Settle()
			key := []byte("k")
			owner := replicasOfK(c, bucket)[0]
			c.Isolate(owner)
			time.Sleep(10 * time.Second)
			c.Must(owner.KV().Put(t.Context(), bucket, key, key, kv.Options{}))
			for _, n := range c.Others(owner) {
				if err := n.KV().Put(t.Context(), bucket, key, nil, kv.Options{}); err == nil {
					t.Errorf("%s: %s has acknowledged a write that the owner cannot see", bucket, n.Name())
				}
				if _, err := n.KV().Get(t.Context(), bucket, key, kv.Options{}); !errors.Is(err, ringcore.ErrUnavailable) {
					t.Errorf("%s: a read at %s: %v", bucket, n.Name(), err)
				}
			}
			c.Heal()
			c.AwaitHealthy()
		}
	})
}
