package sites

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/standby"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestKilledAtEachStep runs one story again and again, and kills one of its commands at its first step, its second, and
// so on. make soak NAME=site-steps tries all steps; without it, one is drawn for each command.
func TestKilledAtEachStep(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for _, c := range []struct {
		victim   string
		disaster bool // the story ends with one, and not with a switch-over
		steps    int  // more than the victim has, but not twice as many
	}{
		{"archiver", false, 760}, {"importer", false, 240}, {"importer", true, 190}, {"promotion", false, 170}, {"promotion", true, 80}, {"restore", true, 100},
	} {
		first, last := 1, c.steps
		if !testenv.Soaking() {
			first += testenv.Rand(t).IntN(c.steps)
			last = first
		}
		for step := first; step <= last; step++ {
			t.Run(fmt.Sprintf("%s,disaster=%t/%d", c.victim, c.disaster, step), func(t *testing.T) {
				k := &kill{victim: c.victim, step: step, disaster: c.disaster}
				k.story(t)
				if killed := k.left != nil; killed && step == c.steps || !killed && step < c.steps/2 {
					t.Errorf("killed: %t; correct the number of its steps", killed)
				}
			})
		}
	}
}

// kill is the death of one command of a story.
type kill struct {
	victim   string
	step     int
	disaster bool

	dead chan struct{} // closed when left is set
	left *store.Memory // the store at that moment
}

// story archives a load, with new bases and retention, and promotes a standby. Every eighth has three nodes at each
// site, and every third a standby in memory.
func (k *kill) story(t *testing.T) {
	nodes, standby := 1, withShops(16)
	if k.step%8 == 7 {
		nodes = 3
	}
	if k.step%3 == 0 {
		standby.Storage = "memory"
	}
	simulate(t, nodes, withShops(8), func(t *testing.T, a *site) {
		k.dead = make(chan struct{})
		b, l := a.another(nodes, standby), newLoad(a)
		l.start(a, 400*time.Millisecond)
		time.Sleep(time.Second)
		archiver := a.start(k.mortal("archiver", backUpKeeping(3*time.Second)), nil)
		a.awaitArchived()
		importer := b.start(k.mortal("importer", follow), nil)
		k.await(4 * time.Second)
		switch k.victim {
		case "promotion": // it has the last segments to import
			importer.stop()
			time.Sleep(2 * time.Second)
		case "archiver":
			testcluster.Eventually(t, "retention has begun", func() error {
				time.Sleep(time.Second)
				_, err := a.archive().Head(t.Context(), 1)
				return testcluster.Mentions(err, "expired")
			})
		}

		promotion := promote(afterDisaster)
		var whole time.Time
		if k.disaster {
			archiver.stop()
			a.destroy()
			importer.stop()
			b.finishBase()
			last, err := a.archive().Last(t.Context())
			a.Must(err)
			whole = last.Begun
		} else {
			promotion = promoteOnceDemoted(a)
			whole = time.Now()
		}
		l.stop()
		b.Must(b.run(k.mortal("promotion", promotion)))
		archiver.stop()
		importer.stop()
		l.check(b, whole)

		switch {
		case k.victim == "restore":
			k.checkRestore(a, l)
		case k.victim == "archiver" && k.left != nil: // as if it had never come back
			k.checkRestore(&site{a.Cluster, t, k.left}, l)
		}
	})
}

// await lets the load run. A disaster comes as soon as the victim is dead.
func (k *kill) await(d time.Duration) {
	dead := k.dead
	if !k.disaster {
		dead = nil
	}
	select {
	case <-dead:
	case <-time.After(d):
	}
}

// finishBase follows until the cluster is a standby, if it is none yet.
func (s *site) finishBase() {
	if s.view().Role == admin.IsStandby {
		return
	}
	defer s.start(follow, nil).stop()
	testcluster.Eventually(s.t, "the base is imported", func() error { return testcluster.Mentions(s.view().Role, admin.IsStandby) })
}

// checkRestore restores the newest state of an archive, if it has one.
func (k *kill) checkRestore(from *site, l *load) {
	var plan *archive.Plan
	err := from.run(asImporter(func(ctx context.Context, f *standby.Importer) (err error) {
		plan, err = f.Archive.Plan(ctx, time.Time{})
		return err
	}))
	if k.victim == "archiver" && (errors.Is(err, archive.ErrNoArchive) || errors.Is(err, archive.ErrNoBase) && !k.hadBase(from)) {
		return
	}
	from.Must(err)
	c := from.another(1, withShops(8))
	c.Must(c.run(k.mortal("restore", restorePlan(plan))))
	l.check(c, plan.To.Begun)
}

func (k *kill) hadBase(s *site) bool {
	last, err := s.archive().Last(s.t.Context())
	return err == nil && last.Base != nil
}

// mortal returns cmd, which is killed at the step and started again if it is the victim.
func (k *kill) mortal(name string, cmd command) command {
	if name != k.victim {
		return cmd
	}
	return func(ctx context.Context, s *site, client *backupclient.Client, folder store.Folder) error {
		life := newLife(ctx, k.step)
		defer life.kill()
		err := cmd(life.ctx, s, life.client(client), store.Folder{Store: mortalReader{mortalStore{folder.Store, life}}})
		if life.left.Load() > 0 || ctx.Err() != nil {
			return err
		}
		k.left = store.NewMemory()
		for file := range s.store.List(ctx, "", "") {
			k.left.Set(file.Name, s.store.(*store.Memory).Get(file.Name))
		}
		close(k.dead)
		system.Sleep(ctx, 100*time.Millisecond)
		return cmd(ctx, s, client, folder)
	}
}

// mortalReader makes steps of reads too.
type mortalReader struct{ mortalStore }

func (m mortalReader) Open(ctx context.Context, name string) (r io.ReadCloser, err error) {
	err = m.life.around(func() error {
		r, err = m.Store.Open(ctx, name)
		return err
	})
	return r, err
}

func (m mortalReader) List(ctx context.Context, dir, after string) (files iter.Seq2[store.File, error]) {
	if err := m.life.around(func() error { files = m.Store.List(ctx, dir, after); return nil }); err != nil {
		return func(yield func(store.File, error) bool) { yield(store.File{}, err) }
	}
	return files
}

// A node in memory that restarts is empty, and is filled by the others while imports go on.
func TestStandbyInMemory(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 1, withShops(8), func(t *testing.T, a *site) {
		cfg := withShops(8)
		cfg.Storage = "memory"
		b, l := a.another(3, cfg), newLoad(a)
		l.start(a, 300*time.Millisecond)
		pair(a, b)
		for _, n := range b.Nodes() {
			b.Kill(n)
			time.Sleep(2 * time.Second)
			b.Restart(n)
			b.Settle()
		}
		switchOver(a, b)
		l.stop()
		l.check(b, time.Now())
	})
}
