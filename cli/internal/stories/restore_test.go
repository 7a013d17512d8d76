package stories

import (
	"context"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// The manual's undo brings back the flushed keys, and neither an old value nor a timer that has run.
func TestDocumentedUndoTouchesOnlyWhatWasLost(t *testing.T) {
	simulate(t, true, func(t *testing.T, a *site) {
		a.start("backup URL --follow")
		a.ok("bucket set carts exact=false")
		a.ok("kv put lost 1 --bucket carts")
		a.ok("kv put written 1 --bucket carts")
		a.Put("lost", "1")
		a.Put("written", "1")
		a.openLot("lamp", 5*time.Second)
		at := archived()
		a.RESP(a.Node(0)).Want("OK", "FLUSHALL")
		a.ok("kv delete lost --bucket carts")
		a.Put("written", "2")
		a.ok("kv put written 2 --bucket carts")
		time.Sleep(5 * time.Second)
		a.AwaitIdle()
		a.bank.want(t, 3, 3)

		here := strings.NewReplacer("ringcore ", "", "s3://backups/shop", "URL", `"10m ago"`, at, "09:14:02", at)
		for _, line := range documented(t, "restore.md", "Undo a mistake") {
			a.ok(here.Replace(line))
		}
		time.Sleep(2 * time.Second)
		a.AwaitIdle()
		a.bank.want(t, 3, 3)
		a.WantGet("lost", "1")
		a.WantGet("written", "2")
		a.ok("kv get lost --bucket carts", "1")
		a.ok("kv get written --bucket carts", "2")
	})
}

func TestRestoredTimerStartsTheSameTasks(t *testing.T) {
	simulate(t, true, func(t *testing.T, a *site) {
		a.openLot("lamp", time.Second)
		a.ok("backup URL")
		time.Sleep(2 * time.Second)
		a.AwaitIdle()
		a.bank.want(t, 3, 3)
		a.ok("restore URL --merge")
		time.Sleep(3 * time.Second)
		a.AwaitIdle()
		a.bank.want(t, 6, 3)

		a.openLot("lamp", 0) // another timer of the same name
		a.AwaitIdle()
		a.bank.want(t, 9, 6)
	})
}

func TestRestoreSaysWhatWillRun(t *testing.T) {
	simulate(t, true, func(t *testing.T, a *site) {
		a.openLot("closed", 4*time.Second) // the base has its timer, and a segment the tombstone
		a.openLot("later", time.Hour)
		a.start("backup URL --follow")
		archived()
		a.openLot("soon", 5*time.Second)
		at := archived()
		a.ok("backup URL.full")
		time.Sleep(3 * time.Second)
		a.AwaitIdle()
		a.bank.want(t, 6, 6)

		const forecast = "lots: 2 timers (1 due now), 0 messages and 0 tasks"
		b := a.another()
		for _, from := range []string{"URL.full", "URL --at " + at, "URL --merge --at " + at} {
			b.ok("restore --dry-run "+from, forecast, "--paused", "nothing was restored")
		}
		b.ok("restore --dry-run -o json URL.full", `"timers": 2`)
		time.Sleep(time.Second)
		a.bank.want(t, 6, 6)
		b.ok("restore URL --at "+at, forecast, "restored the state")
		time.Sleep(time.Second)
		a.AwaitIdle()
		a.bank.want(t, 9, 6)
		b.exits(base.ExitRefused, "restore URL.full --dry-run", "holds records")
	})
}

func TestRestoreLeavesCallsPaused(t *testing.T) {
	simulate(t, true, func(t *testing.T, a *site) {
		a.start("backup URL --follow")
		a.ok("service pause wallets")
		a.openLot("lamp", 4*time.Second)
		_, err := refund.Do(t.Context(), a.Node(0), "lamp", none{})
		a.Must(err)
		at := archived()
		a.ok("backup URL.full")
		a.ok("service resume wallets")
		time.Sleep(2 * time.Second)
		a.AwaitIdle()
		a.bank.want(t, 4, 4)

		staging := a.another()
		staging.ok("restore URL --paused --at "+at, "lots: 1 timer (1 due now), 1 message and 0 tasks", "service resume lots")
		a.ok("restore URL.full --service lots --merge --paused", "messages are for wallets", "service resume wallets")
		time.Sleep(10 * time.Second)
		a.bank.want(t, 4, 4)
		staging.ok("service resume lots")
		time.Sleep(time.Second)
		a.AwaitIdle()
		a.bank.want(t, 7, 4)
	})
}

func TestRestoreOfOneBucket(t *testing.T) {
	simulate(t, true, func(t *testing.T, a *site) {
		a.Put("k", "old")
		a.ok("kv put k old --bucket carts")
		a.openLot("lamp", time.Second)
		a.ok("backup URL")
		a.Put("k", "new")
		a.ok("kv put k new --bucket carts")
		time.Sleep(2 * time.Second)

		a.exits(base.ExitUsage, "restore URL --bucket cart", `no bucket "cart"`)
		a.exits(base.ExitUsage, "restore URL --bucket carts --service lots", "kv")
		a.exits(base.ExitRefused, "restore URL --bucket carts", "--merge")
		a.ok("restore URL --bucket carts --merge", "restored 1 records")
		a.ok("kv get k --bucket carts", "old")
		a.ok("kv delete k --bucket carts")
		a.ok("restore URL --bucket carts", "restored 1 records")
		time.Sleep(3 * time.Second)
		a.AwaitIdle()
		a.WantGet("k", "new")
		a.bank.want(t, 3, 3)
	})
}

// A key that is written after the command has looked for it stays too.
func TestRestoreOfMissingKeysLosesNoRace(t *testing.T) {
	simulate(t, false, func(t *testing.T, a *site) {
		a.Put("k", "old")
		a.ok("backup URL")
		a.ok("kv delete k")
		chain, err := backup.OpenChain(a.archive)
		a.Must(err)
		client := a.BackupClient()
		restorer := restore.Into(client)
		restorer.Keys = restore.Keys{Missing: true, Partitions: 8}
		send := client.Send
		client.Send = func(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
			if strings.HasPrefix(r.Path, "/v1/restore/") {
				a.Put("k", "new")
			}
			return send(ctx, r, read)
		}
		a.Must(restorer.Partitions(t.Context(), chain, []string{"kv"}))
		a.WantGet("k", "new")
	})
}

// interrupt begins the restore of the archive's newest state, and fails just before its end.
func (s *site) interrupt() {
	s.t.Helper()
	ar, err := archive.Open(s.t.Context(), store.Dir(s.archive))
	s.Must(err)
	plan, err := ar.Plan(s.t.Context(), time.Time{})
	s.Must(err)
	client := s.BackupClient()
	send := client.Send
	client.Send = func(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
		if r.Path == "/v1/standby/import/end" {
			return errors.New("unreachable")
		}
		return send(ctx, r, read)
	}
	s.WantError(restore.Into(client).Archive(s.t.Context(), ar, plan), "unreachable")
}

var advisedRestore = regexp.MustCompile(`hint: .*?ringcore (restore [^;\n]*)`)

// Whatever is tried after an interrupted restore either finishes it, or is refused at once with a command that does.
func TestAfterAnInterruptedRestore(t *testing.T) {
	simulate(t, false, func(t *testing.T, a *site) {
		stop := a.start("backup URL --follow --keep 1h --base-every 8s")
		a.Put("k", "1")
		earlier := archived()
		a.ok("backup URL.full")
		a.Put("k", "2")
		archived()
		b, c := a.another(), a.another()
		b.interrupt()
		c.interrupt()
		a.Put("k", "3")
		time.Sleep(10 * time.Second) // the archive has another base
		stop()

		b.exits(base.ExitRefused, "restore URL --merge --at "+earlier, "unfinished")
		b.exits(base.ExitRefused, "restore URL.full --merge", "unfinished")
		b.exits(base.ExitRefused, "restore URL --service kv --bucket default --merge", "unfinished")
		refusal := b.exits(base.ExitRefused, "restore URL --at "+earlier, "unfinished", "new cluster")
		b.ok(advisedRestore.FindStringSubmatch(refusal)[1])
		b.WantGet("k", "2")
		b.ok("restore URL --merge --at " + earlier)
		b.WantGet("k", "1")

		c.ok("restore URL --merge")
		c.WantGet("k", "3")
	})
}
