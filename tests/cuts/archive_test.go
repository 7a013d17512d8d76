package cuts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// roundsNode is what serves the routes of rounds.
type roundsNode interface {
	Round(ctx context.Context, req *rounds.Request, to io.Writer) error
	Base(ctx context.Context, service string, partition, of int, to io.Writer) error
}

type recordID struct{ service, key string }

// mirror is an archive that keeps the newest version of each record.
type mirror struct {
	t       *testing.T
	c       *testcluster.Cluster
	cursor  rounds.Cursor
	records map[recordID]wire.Item
}

// beginMirror begins an archive, and reads its base.
func beginMirror(t *testing.T, c *testcluster.Cluster) *mirror {
	t.Helper()
	m := &mirror{t: t, c: c, records: make(map[recordID]wire.Item)}
	stream, err := ask(c.Node(0), &rounds.Request{After: rounds.Cursor{Archive: "mirror"}, Begin: true})
	c.Must(err)
	m.cursor = m.store(stream).Cursor
	for _, service := range []string{codec.Service, tills} {
		for p, q := 0, c.Node(0).Parts().Meta.Ring().Q(); p < q; p++ {
			c.Must(c.Node(0).Admin().(roundsNode).Base(t.Context(), service, p, q, stream))
			m.store(stream)
		}
	}
	return m
}

func ask(n *node.Node, req *rounds.Request) (*bytes.Buffer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	stream := new(bytes.Buffer)
	return stream, n.Admin().(roundsNode).Round(ctx, req, stream)
}

func (m *mirror) store(stream io.Reader) rounds.Round {
	m.t.Helper()
	r, err := rounds.Read(stream, nil, func(service string, _ int, it *wire.Item) error {
		id := recordID{service, string(it.Key)}
		if have, ok := m.records[id]; !ok || it.Stamp.Compare(have.Stamp) > 0 {
			m.records[id] = wire.Item{Key: []byte(id.key), Stamp: it.Stamp, Deleted: it.Deleted, Value: bytes.Clone(it.Value)}
		}
		return nil
	})
	m.c.Must(err)
	return r
}

// tryRound stores the next round.
func (m *mirror) tryRound(n *node.Node) (rounds.Round, error) {
	m.t.Helper()
	stream, err := ask(n, &rounds.Request{After: m.cursor})
	if err != nil {
		return rounds.Round{}, err
	}
	r := m.store(stream)
	m.cursor = r.Cursor
	return r, nil
}

func (m *mirror) round() rounds.Round {
	m.t.Helper()
	r, err := m.tryRound(m.c.Node(0))
	m.c.Must(err)
	return r
}

// get returns the value of a key of kv; "" if it has none.
func (m *mirror) get(bucket, key string) string {
	it, ok := m.records[recordID{codec.Service, string(codec.RecordKey(bucket, []byte(key)))}]
	if !ok || it.Deleted {
		return ""
	}
	e, err := codec.ParseEnvelope(it.Value)
	m.c.Must(err)
	return string(e.Value)
}

func (m *mirror) want(bucket, key, want string) {
	m.t.Helper()
	if got := m.get(bucket, key); got != want {
		m.t.Fatalf("the archive has %q under %s/%s, want %q", got, bucket, key, want)
	}
}

var amountIn = regexp.MustCompile(`"Amount":(\d+)|(\d+)$`)

// wantWhole adds up the accounts, and the tills with the money in timers and messages.
func (m *mirror) wantWhole() {
	m.t.Helper()
	var ofAccounts, ofTills int
	for i := range accounts {
		n, _ := strconv.Atoi(m.get(testcluster.Bucket, testcluster.Key(i)))
		ofAccounts += n
	}
	for id, it := range m.records {
		if id.service != tills || it.Deleted {
			continue
		}
		amount := it.Value
		if host.IsHidden(it.Key) {
			call, err := host.ParseDeferred(0, &it)
			if err != nil {
				continue
			}
			amount = bytes.Join(amountIn.FindSubmatch(call.Body)[1:], nil)
		}
		n, err := strconv.Atoi(string(amount))
		m.c.Must(err)
		ofTills += n
	}
	if ofAccounts != 0 || ofTills != 0 {
		m.t.Fatalf("in the archive the accounts add up to %d, and the tills to %d", ofAccounts, ofTills)
	}
}

const loose = "loose" // a quorum bucket

func makeLoose(c *testcluster.Cluster) {
	res, body := c.Request(c.Node(0), "PUT", "/v1/buckets/"+loose, `{"exact":false}`)
	if res.StatusCode != 200 {
		c.Must(errors.New(body))
	}
	c.Settle()
}

// Under faults, rounds may fail or get lost. Each that is stored is a cut, and has all that was acknowledged before.
func TestRoundsUnderFaults(t *testing.T) {
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 0, bankConfig(3, nil), func(t *testing.T, c *testcluster.Cluster) {
		r := rand.New(rand.NewPCG(c.Seed, 0))
		replicas := testcluster.Pick(r, []int{1, 3, 3})
		for range 3 + r.IntN(2) {
			c.Join(func(s *testcluster.Spec) { s.Replicas = replicas })
		}
		c.Settle()
		makeLoose(c)
		stop := trade(t, c, 150*time.Millisecond)
		m, written := beginMirror(t, c), make(map[[2]string]string)
		step := func() (stored bool) {
			time.Sleep(testcluster.Between(r, 100*time.Millisecond, 2*time.Second))
			if len(c.Nodes()) == 0 {
				return false
			}
			id, n := [2]string{testcluster.Pick(r, []string{loose, "exact"}), fmt.Sprint(r.Uint32())}, testcluster.Pick(r, c.Nodes())
			if n.KV().Put(t.Context(), id[0], []byte(id[1]), []byte("v"), kv.Options{}) == nil {
				written[id] = "v"
				if r.IntN(2) == 0 {
					delete(written, id)
					if _, err := n.KV().Delete(t.Context(), id[0], []byte(id[1]), kv.Options{}); err == nil {
						written[id] = ""
					}
				}
			}
			if n = testcluster.Pick(r, c.Nodes()); r.IntN(4) == 0 {
				_, _ = ask(n, &rounds.Request{After: m.cursor}) // the archiver dies before it has stored this one
				return false
			}
			if _, err := m.tryRound(n); err != nil {
				c.Logf("no round: %v", err)
				return false
			}
			m.wantWhole()
			for id, value := range written {
				m.want(id[0], id[1], value)
			}
			return true
		}
		for range 3 {
			if r.IntN(3) == 0 { // slots move during the faults
				c.Settle()
				c.Join()
			}
			nodes := c.Nodes()
			step()
			for range 1 + r.IntN(2) {
				disturbance.Inject(c, r, testcluster.Pick(r, disturbance.NodeFaults()))
				step()
				step()
			}
			c.Recover(nodes...)
		}
		stop()
		c.Settle()
		testcluster.Eventually(t, "a round is stored", func() error {
			if !step() {
				return errors.New("none was")
			}
			return nil
		})
	})
}

// Nodes that restart one after the other, a join and a leave cost no reading of old records.
func TestRoundsGoOnWithoutRereading(t *testing.T) {
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 3, bankConfig(3, nil), func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(20, "old")
		m := beginMirror(t, c)
		m.round()
		for i, change := range []func(){
			func() { c.Restart(killed(c, c.Node(0))) },
			func() { c.Restart(killed(c, c.Node(0))) },
			func() { c.Join() },
			func() { c.Leave(c.Node(0)) },
		} {
			change()
			c.Settle()
			c.Put("new", fmt.Sprint(i))
			for range 8 {
				if r := m.round(); r.Records > 1 {
					t.Fatalf("change %d: a round has %d records", i, r.Records)
				}
				m.want(testcluster.Bucket, "new", fmt.Sprint(i))
				time.Sleep(time.Second)
			}
		}
		if r := m.round(); r.Records != 0 {
			t.Errorf("a round at rest has %d records", r.Records)
		}
	})
}

func killed(c *testcluster.Cluster, n *node.Node) *node.Node {
	c.Kill(n)
	return n
}

// While the archiver is away, tombstones are kept for it: for a day.
func TestArchiverAway(t *testing.T) {
	testenv.SlowUnderRace(t)
	for _, nodes := range []int{1, 2} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			cfg := bankConfig(nodes, nil)
			cfg.Storage, cfg.CompareEvery = "memory", 20*time.Second
			testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
				c.Put("k", "v")
				m := beginMirror(t, c)
				last := m.round()
				m.round()
				for _, n := range c.Nodes() {
					if known := n.Parts().Archived(); known.ID != "mirror" || !known.Stored.Equal(last.Begun) {
						t.Errorf("%s knows archive %q as of %v, want %v", n.Name(), known.ID, known.Stored, last.Begun)
					}
				}
				_, err := c.Node(0).KV().Delete(t.Context(), testcluster.Bucket, []byte("k"), kv.Options{})
				c.Must(err)
				_, err = ask(c.Node(0), &rounds.Request{After: rounds.Cursor{Archive: "other"}, Begin: true})
				c.WantError(err, "one archive", "mirror")
				time.Sleep(3 * time.Minute) // the tails are dropped, and the watermarks pass the deletion
				m.round()
				m.want(testcluster.Bucket, "k", "")

				abandoned := metadata.Archive{ID: "mirror", Stored: time.Now().Add(time.Second - metadata.ArchivePatience)}
				c.Must(c.Node(0).Parts().Meta.Propose(t.Context(), metadata.BeginArchive(abandoned)))
				time.Sleep(5 * time.Second)
				if _, err := m.tryRound(c.Node(0)); !errors.Is(err, &wire.Error{Code: wire.PositionGone}) {
					t.Errorf("a round after a day: %v", err)
				}
			})
		})
	}
}

// A lock that stays voids cuts. Plain writes never wait for those, and transactions for less than half a second.
func TestCutWaitsLittle(t *testing.T) {
	testcluster.Simulate(t, 3, bankConfig(3, nil), func(t *testing.T, c *testcluster.Cluster) {
		m := beginMirror(t, c)
		c.Must(transfer(t.Context(), c.Node(0), 0, 1, 1))
		key := []byte("locked")
		prepare := codec.TxnCommand{Op: codec.OpPrepare, TTL: 4 * time.Second, Program: txn.Increment(key, 1, time.Time{})}
		_, err := c.Node(0).Command(t.Context(), codec.Service, wire.Call{Bucket: testcluster.Bucket, Key: key, Body: codec.AppendTxnCommand(nil, &prepare)})
		c.Must(err)
		failed := make(chan error, 1)
		go func() { _, err := m.tryRound(c.Node(1)); failed <- err }()
		var longest time.Duration
		for len(failed) == 0 {
			begun := time.Now()
			if c.Put("plain", "v"); time.Since(begun) > 50*time.Millisecond {
				t.Errorf("a put took %v", time.Since(begun))
			}
			c.Must(transfer(t.Context(), c.Node(0), 0, 1, 1))
			longest = max(longest, time.Since(begun))
			time.Sleep(50 * time.Millisecond)
		}
		c.WantError(<-failed, "transaction", "does not end")
		if longest < 200*time.Millisecond || longest > 500*time.Millisecond {
			t.Errorf("the slowest transaction took %v", longest)
		}
		time.Sleep(3 * time.Second)
		m.round()
		m.wantWhole()
	})
}

// The archive goes on in a ring of another size, with what was written just before.
func TestRoundsAcrossResize(t *testing.T) {
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 3, bankConfig(3, nil), func(t *testing.T, c *testcluster.Cluster) {
		c.Put("deleted", "v")
		m := beginMirror(t, c)
		c.Must(transfer(t.Context(), c.Node(0), 0, 1, 1))
		_, err := c.Node(0).KV().Delete(t.Context(), testcluster.Bucket, []byte("deleted"), kv.Options{})
		c.Must(err)
		c.Resize(16)
		c.Put("after", "v")
		m.round()
		m.want(testcluster.Bucket, testcluster.Key(1), "1")
		m.want(testcluster.Bucket, "deleted", "")
		m.want(testcluster.Bucket, "after", "v")
		err = c.Node(0).Admin().(roundsNode).Base(t.Context(), codec.Service, 0, 8, io.Discard)
		c.WantError(err, "resized from 8 to 16")
	})
}

// A write that the disk has refused does not reach the archive, and leaves no lock that keeps cuts away.
func TestRoundsAfterFailedWrites(t *testing.T) {
	testcluster.Simulate(t, 1, bankConfig(1, nil), func(t *testing.T, c *testcluster.Cluster) {
		m, n := beginMirror(t, c), c.Node(0)
		c.Machine(n).SetDisk(func(d *sim.Disk) { d.Free = 0 })
		if n.KV().Put(t.Context(), testcluster.Bucket, []byte("k"), []byte("v"), kv.Options{}) == nil || transfer(t.Context(), n, 0, 1, 1) == nil {
			t.Fatal("a disk without a free byte takes writes")
		}
		c.Heal()
		m.round()
		c.WantGet("k", "")
		m.want(testcluster.Bucket, "k", "")
	})
}
