package sites

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/backup/standby"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// site is a cluster, with the store that it shares with the others.
type site struct {
	*testcluster.Cluster
	t     *testing.T
	store store.Store
}

var afterDisaster = admin.PromoteRequest{Stopped: true, AcceptLoss: true}

// simulate runs a story that begins with one site and an empty store.
func simulate(t *testing.T, nodes int, cfg node.Config, story func(t *testing.T, a *site), opts ...testcluster.Option) {
	t.Helper()
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) { story(t, &site{c, t, store.NewMemory()}) }, opts...)
}

func (s *site) another(nodes int, cfg node.Config, opts ...testcluster.Option) *site {
	return &site{s.Site(nodes, cfg, opts...), s.t, s.store}
}

// destroy turns off the power of all nodes.
func (s *site) destroy() {
	for _, n := range s.Nodes() {
		s.Kill(n)
	}
}

func (s *site) setBucket(name string, change wire.BucketChange) {
	s.t.Helper()
	_, err := s.Node(0).Admin().SetBucket(s.t.Context(), name, change)
	s.Must(err)
}

func (s *site) view() admin.StandbyView {
	s.t.Helper()
	view, err := s.BackupClient().Standby(s.t.Context())
	s.Must(err)
	return view
}

func (s *site) archive() *archive.Archive {
	s.t.Helper()
	var a *archive.Archive
	testcluster.Eventually(s.t, "the archive exists", func() (err error) {
		a, err = archive.Open(s.t.Context(), store.Folder{Store: s.store})
		return err
	})
	return a
}

// awaitArchived waits until all that has been acknowledged so far can be restored.
func (s *site) awaitArchived() *archive.Plan {
	s.t.Helper()
	a, now := s.archive(), time.Now()
	var plan *archive.Plan
	testcluster.Within(s.t, 2*time.Minute, "the archive has all writes", func() (err error) {
		if plan, err = a.Plan(s.t.Context(), time.Time{}); err == nil && plan.To.Begun.Before(now) {
			s.nudge()
			err = errors.New("its last segment is older")
		}
		return err
	})
	return plan
}

// nudge writes a key, since an archive gets few segments at rest.
func (s *site) nudge() {
	if nodes := s.Nodes(); len(nodes) > 0 {
		_ = put(s.t.Context(), nodes[0], "default", "nudge", "") // a demoted cluster refuses
	}
	time.Sleep(200 * time.Millisecond)
}

// awaitImported waits until the standby has all that primary has acknowledged so far.
func (s *site) awaitImported(primary *site) {
	s.t.Helper()
	want := primary.awaitArchived().To.Number
	testcluster.Within(s.t, 2*time.Minute, "the standby has caught up", func() error {
		if view := s.view(); view.Role != admin.IsStandby || view.Applied.Number < want {
			time.Sleep(200 * time.Millisecond)
			return errors.New(view.Summary())
		}
		return nil
	})
}

// A command is what ringcore does with a cluster and a store.
type command func(ctx context.Context, s *site, client *backupclient.Client, folder store.Folder) error

func backUp(ctx context.Context, s *site, client *backupclient.Client, folder store.Folder) error {
	return archive.Archiver{Folder: folder, Source: client.Source(), Logger: s.Logger("archiver")}.Run(ctx)
}

// asImporter returns the command that opens the archive, and does something with an importer of it.
func asImporter(do func(context.Context, *standby.Importer) error) command {
	return func(ctx context.Context, s *site, client *backupclient.Client, folder store.Folder) error {
		a, err := archive.Open(ctx, folder)
		if err != nil {
			return err
		}
		return do(ctx, &standby.Importer{Client: client, Archive: a, Logger: s.Logger("importer")})
	}
}

var follow = asImporter(func(ctx context.Context, f *standby.Importer) error { return f.Run(ctx) })

func promote(req admin.PromoteRequest) command {
	return asImporter(func(ctx context.Context, f *standby.Importer) error {
		_, err := f.Promote(ctx, req)
		return err
	})
}

// restorePlan does nothing if an earlier run was killed only after the restore had ended.
func restorePlan(plan *archive.Plan) command {
	runs := 0
	return asImporter(func(ctx context.Context, f *standby.Importer) error {
		err := restore.Into(f.Client).Archive(ctx, f.Archive, plan)
		if runs++; runs > 1 && errors.Is(err, backupclient.ErrNotNew) {
			return nil
		}
		return err
	})
}

// run runs a command to its end.
func (s *site) run(cmd command) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	return cmd(ctx, s, s.BackupClient(), store.Folder{Store: s.store})
}

// process is a command that runs in the background.
type process struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

// start starts a command. Unless steps is nil, it is killed after that many steps, and started again.
func (s *site) start(cmd command, steps func() int) *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{cancel: cancel, done: make(chan struct{})}
	client := s.BackupClient()
	go func() {
		defer close(p.done)
		for killed := true; killed; killed = killed && system.Sleep(ctx, 100*time.Millisecond) {
			life := newLife(ctx, 0)
			if steps != nil {
				life.left.Store(int64(steps()))
			}
			p.err = cmd(life.ctx, s, life.client(client), store.Folder{Store: mortalStore{s.store, life}})
			killed = life.ctx.Err() != nil
			life.kill()
		}
	}()
	s.t.Cleanup(p.stop)
	return p
}

func (p *process) stop() {
	p.cancel()
	<-p.done
}

// wait returns the error with which the command has ended by itself.
func (p *process) wait() error {
	select {
	case <-p.done:
		return p.err
	case <-time.After(5 * time.Minute):
		return errors.New("the command still runs")
	}
}

// eachStep returns the lives of a command that is killed at its first step, then at its second, and so on.
func eachStep() func() int {
	n := 0
	return func() int { n++; return n }
}

// life counts the steps of a process. Each request to the cluster and each write to the store has one before it takes
// effect, and one after.
type life struct {
	ctx  context.Context
	kill context.CancelFunc
	left atomic.Int64
}

// newLife returns a life that ends at a step; never if that is 0.
func newLife(ctx context.Context, step int) *life {
	l := new(life)
	l.ctx, l.kill = context.WithCancel(ctx)
	l.left.Store(int64(step))
	return l
}

func (l *life) around(do func() error) error {
	step := func() error {
		if l.left.Add(-1) == 0 {
			l.kill()
		}
		return l.ctx.Err()
	}
	if err := step(); err != nil {
		return err
	}
	if err := do(); step() == nil {
		return err
	}
	return l.ctx.Err()
}

func (l *life) client(c *backupclient.Client) *backupclient.Client {
	send := func(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
		return l.around(func() error { return c.Send(ctx, r, read) })
	}
	return &backupclient.Client{Send: send, Retry: c.Retry, Parallel: c.Parallel}
}

type mortalStore struct {
	store.Store
	life *life
}

func (m mortalStore) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return m.life.around(func() error { return m.Store.Create(ctx, name, write) })
}

func (m mortalStore) Delete(ctx context.Context, name string) error {
	return m.life.around(func() error { return m.Store.Delete(ctx, name) })
}

// pair starts a's archiver and b's importer, and waits until b is a standby.
func pair(a, b *site) (archiver, importer *process) {
	a.t.Helper()
	archiver = a.start(backUp, nil)
	a.archive()
	importer = b.start(follow, nil)
	b.awaitImported(a)
	return archiver, importer
}

// switchOver demotes from and promotes to.
func switchOver(from, to *site) {
	from.t.Helper()
	to.Must(to.run(promoteOnceDemoted(from)))
}
