package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// TestSoakSite is part of make soak NAME=s3.
func TestSoakSite(t *testing.T) {
	weed := testenv.Program(t, "weed", "make soak NAME=s3")
	startSeaweed(t, weed)
	t.Run("backups", backupsInS3)
	t.Run("sites", twoSites)
}

// twoSites switches over and back under load, then destroys the primary.
func twoSites(t *testing.T) {
	const bound = 5 * time.Second
	where := []string{"s3://backups/shop", "--key-file", newKeyFile(t)}
	a, b := startSite(t, "a", 3, 32, where), startSite(t, "b", 5, 64, where)
	load := startSiteLoad(t, a)
	a.archive()
	until(t, "the archive exists", func() error {
		if _, said, code := a.ringcore(append([]string{"restore", "--verify"}, where...)...); code != 0 {
			return errors.New(said)
		}
		return nil
	})
	b.follow()
	b.awaitCaughtUp()
	b.archive()

	for _, pair := range [][2]*site{{a, b}, {b, a}} {
		from, to := pair[0], pair[1]
		load.runFor(5 * time.Second)
		to.awaitCaughtUp()
		began := time.Now()
		t.Log(from.ok("standby", "demote"))
		t.Log(to.promote())
		pause := load.moveTo(to).Sub(began)
		to.importer.awaitExit(0)
		from.follow()
		lost, _ := load.check(to)
		say("switch-over to %s: no writes for %s, %d lost", to.name, round(pause), lost)
		if lost > 0 {
			t.Fatal("a switch-over has lost writes")
		}
	}

	load.runFor(10*time.Second + rand.N(time.Second))
	b.awaitCaughtUp()
	for _, p := range append(a.nodes, a.archiver) {
		p.kill()
	}
	destroyed := time.Now()
	for _, p := range a.nodes {
		if err := os.RemoveAll(p.dir()); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	t.Log(b.promote("--stopped", "--accept-loss"))
	pause := load.moveTo(b).Sub(began)
	lost, oldest := load.check(b)
	bar(t, lost == 0 || destroyed.Sub(oldest) <= bound, "a disaster has lost %d writes, those of the last %s; bar %s", lost, round(destroyed.Sub(oldest)), bound)
	bar(t, pause <= bound, "the standby took writes %s after promote was typed; bar %s", round(pause), bound)

	// The archive has gone on through three promotions.
	load.runFor(3 * time.Second)
	load.end()
	ended := time.Now()
	until(t, "the last writes are archived", func() error {
		if view := standbyOf(b.process); view.Archive == nil || !view.Archive.Stored.After(ended) {
			return fmt.Errorf("%+v", view.Archive)
		}
		return nil
	})
	c := startSite(t, "c", 1, 8, where)
	t.Log(c.ok(append([]string{"restore"}, where...)...))
	if lost, _ := load.check(c); lost > 0 {
		t.Errorf("a restore from the archive lacks %d writes", lost)
	}
}

// site is a cluster with its archiver and its importer. Commands go to its first node.
type site struct {
	*process
	nodes              []*process
	where              []string // the archive's URL and flags
	client             *client.Client
	archiver, importer *process
}

func startSite(t *testing.T, name string, nodes, partitions int, where []string) *site {
	s := &site{process: startProcess(t, name+"1", "--partitions", strconv.Itoa(partitions), "--log-level", "warn"), where: where}
	s.nodes = []*process{s.process}
	for i := 2; i <= nodes; i++ {
		s.nodes = append(s.nodes, startProcess(t, name+strconv.Itoa(i), "--join", s.addr, "--log-level", "warn"))
	}
	settle(t, s.nodes...)
	var err error
	if s.client, err = client.Open(t.Context(), client.Config{Addrs: []string{s.addr}, Logger: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.client.Close() })
	return s
}

func (s *site) archive() {
	s.archiver = s.background(append([]string{"backup", "--follow"}, s.where...)...)
}

func (s *site) follow() {
	s.importer = s.background(append([]string{"standby", "follow"}, s.where...)...)
}

func (s *site) promote(flags ...string) string {
	s.t.Helper()
	return s.ok(slices.Concat([]string{"standby", "promote"}, s.where[1:], flags)...)
}

func standbyOf(p *process) (view admin.StandbyView) {
	p.t.Helper()
	if err := p.get("/v1/standby", &view); err != nil {
		p.t.Fatal(err)
	}
	return view
}

func (s *site) awaitCaughtUp() {
	s.t.Helper()
	until(s.t, s.name+" is a standby that has caught up", func() error {
		if view := standbyOf(s.process); view.Role != admin.IsStandby || time.Since(view.Applied.Time) > 5*time.Second {
			return fmt.Errorf("%+v", view)
		}
		return nil
	})
}

func exportOf(p *process, bucket string) map[string]string {
	p.t.Helper()
	all := map[string]string{}
	for text := range strings.Lines(p.ok("kv", "export", "--bucket", bucket)) {
		var line codec.Line
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			p.t.Fatal(err)
		}
		all[string(line.Key)] = string(line.Values()[0].Value)
	}
	return all
}

const (
	siteWriters  = 16
	siteAccounts = 20 // whose balances sum to zero
)

// siteLoad puts new keys and moves money, at the site that it is pointed to.
type siteLoad struct {
	t    *testing.T
	to   atomic.Pointer[sitePeriod]
	end  func()
	bank sync.RWMutex // transfers hold it for reading, and a check for writing

	mu    sync.Mutex
	acked map[string]time.Time
}

// sitePeriod is the time during which the load goes to one site.
type sitePeriod struct {
	*site
	ctx             context.Context
	stop            context.CancelFunc
	puts, transfers atomic.Int64
}

func startSiteLoad(t *testing.T, at *site) *siteLoad {
	l := &siteLoad{t: t, acked: map[string]time.Time{}}
	l.point(at)
	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	l.end = func() { stop(); callers.Wait() }
	t.Cleanup(l.end)
	for w := range siteWriters + 2 {
		callers.Go(func() {
			for i := 0; system.Sleep(ctx, 4*time.Millisecond); i++ {
				if w < siteWriters {
					l.put(l.to.Load(), fmt.Sprint(w, "/", i))
				} else {
					l.transfer(l.to.Load())
				}
			}
		})
	}
	return l
}

func (l *siteLoad) point(to *site) *sitePeriod {
	period := &sitePeriod{site: to}
	period.ctx, period.stop = context.WithCancel(l.t.Context())
	if before := l.to.Swap(period); before != nil {
		before.stop()
	}
	return period
}

// moveTo points the load to a site, and returns when that has taken puts and transfers.
func (l *siteLoad) moveTo(to *site) time.Time {
	period := l.point(to)
	until(l.t, to.name+" takes writes", func() error {
		if period.puts.Load() < 100 || period.transfers.Load() == 0 {
			return fmt.Errorf("%d puts, %d transfers", period.puts.Load(), period.transfers.Load())
		}
		return nil
	})
	return time.Now()
}

func (l *siteLoad) runFor(d time.Duration) {
	period := l.to.Load()
	puts, transfers := period.puts.Load(), period.transfers.Load()
	system.Sleep(l.t.Context(), d)
	say("%s takes %.0f puts/s and %.0f transfers/s", period.name, float64(period.puts.Load()-puts)/d.Seconds(), float64(period.transfers.Load()-transfers)/d.Seconds())
}

func (l *siteLoad) put(period *sitePeriod, key string) {
	if period.client.Put(period.ctx, "load", []byte(key), []byte(key), client.WriteOptions{}) == nil {
		period.puts.Add(1)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.acked[key] = time.Now()
	}
}

func (l *siteLoad) transfer(period *sitePeriod) {
	l.bank.RLock()
	defer l.bank.RUnlock()
	accounts := rand.Perm(siteAccounts)
	err := period.client.Transact(period.ctx, func(tx *client.Tx) error {
		for i, change := range []int{-1, 1} {
			key := []byte(strconv.Itoa(accounts[i]))
			value, err := tx.Get("bank", key)
			if err != nil && !errors.Is(err, client.ErrNotFound) {
				return err
			}
			balance, _ := strconv.Atoi(string(value)) // 0 for a new account
			tx.Put("bank", key, []byte(strconv.Itoa(balance+change)))
		}
		return nil
	})
	if err == nil {
		period.transfers.Add(1)
	}
}

// check fails unless all transfers are whole at s. It returns the number of acknowledged puts that s lacks, and the
// time of the oldest, and forgets them.
func (l *siteLoad) check(s *site) (lost int, oldest time.Time) {
	l.bank.Lock()
	bank, sum := exportOf(s.process, "bank"), 0
	l.bank.Unlock()
	for _, value := range bank {
		balance, _ := strconv.Atoi(value)
		sum += balance
	}
	if sum != 0 || len(bank) != siteAccounts {
		l.t.Errorf("at %s, %d accounts sum to %d", s.name, len(bank), sum)
	}
	began := time.Now()
	have, oldest := exportOf(s.process, "load"), began
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, at := range l.acked {
		if at.Before(began) && have[key] != key {
			delete(l.acked, key)
			if lost++; at.Before(oldest) {
				oldest = at
			}
		}
	}
	return lost, oldest
}
