package overload

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
)

// These stories are of a service with one replica, whose query works for a while before it reads its first range.

// lateRange is such a service. Its query fails if its reply comes from a run that a command has overlapped.
type lateRange struct {
	before, after time.Duration // the query's work, around the range
	runs          atomic.Int32  // of the query
	edges         atomic.Int32  // the beginnings and ends of commands
}

func (l *lateRange) script() scripted {
	return scripted{
		"touch": func(*ringcore.Tx) error { // it changes only a field, which no snapshot shows
			l.edges.Add(1)
			defer l.edges.Add(1)
			time.Sleep(time.Millisecond)
			return nil
		},
		"range": func(tx *ringcore.Tx) error {
			l.runs.Add(1)
			first := l.edges.Load()
			time.Sleep(l.before)
			for range tx.Map("m").Descend(nil, nil) {
				break
			}
			time.Sleep(l.after)
			if last := l.edges.Load(); last != first {
				return fmt.Errorf("commands have begun or ended %d times during the query", last-first)
			}
			return nil
		},
		"slow": func(*ringcore.Tx) error { time.Sleep(l.before); return nil },
	}
}

func (d *desks) sendQueries(n int, every time.Duration, name string) *deskTally {
	return d.send(n, every, func(ctx context.Context, _ int) error { return d.query(ctx, name, "k") })
}

func (d *desks) sendTouches(n int, every time.Duration) *deskTally {
	return d.send(n, every, func(ctx context.Context, _ int) error { return d.command(ctx, "touch", "k") })
}

func TestQueryWithALateRangeRunsOnce(t *testing.T) {
	l := &lateRange{before: 3 * time.Second, after: 20 * time.Millisecond}
	withScript(t, 1, l.script(), func(t *testing.T, d *desks) {
		queries := d.sendQueries(10, 0, "range")
		d.calls.Wait()
		queries.wantAll(t, "the queries", 3500*time.Millisecond)
		if runs := l.runs.Load(); runs != 10 {
			t.Errorf("10 queries have run %d times", runs)
		}
	})
}

func TestCommandsWaitFromALateRangeOn(t *testing.T) {
	l := &lateRange{before: 2 * time.Second, after: 2 * time.Second}
	withScript(t, 1, l.script(), func(t *testing.T, d *desks) {
		query := d.sendQueries(1, 0, "range")
		time.Sleep(l.before + 100*time.Millisecond)
		commands := d.sendTouches(20, 100*time.Millisecond)
		d.calls.Wait()
		query.wantAll(t, "the query", d.timeout)
		commands.wantAll(t, "the commands", l.after)
	})
}

func TestLateRangeBesideCommandsRunsTwiceOnlyAtFirst(t *testing.T) {
	l := &lateRange{before: 3 * time.Second}
	withScript(t, 1, l.script(), func(t *testing.T, d *desks) {
		d.timeout = 10 * time.Second
		besideCommands := func(name string, queryWithin, commandsWithin time.Duration) {
			t.Helper()
			query, commands := d.sendQueries(1, 0, name), d.sendTouches(30, 210*time.Millisecond)
			d.calls.Wait()
			query.wantAll(t, name, queryWithin)
			commands.wantAll(t, "the commands", commandsWithin)
		}
		const once = 3200 * time.Millisecond
		besideCommands("range", 2*once, once)
		besideCommands("range", once, once)
		besideCommands("range", once, once)
		besideCommands("slow", once, 100*time.Millisecond)
	})
}

// A range that fails does not end its handler, so the work after it is lost too.
func TestQueryThatWorksAfterAnEarlyRangeRunsOnce(t *testing.T) {
	l := &lateRange{after: 3 * time.Second}
	withScript(t, 1, l.script(), func(t *testing.T, d *desks) {
		d.sendTouches(1, time.Second)
		d.calls.Wait()
		query := d.sendQueries(1, 0, "range")
		d.calls.Wait()
		query.wantAll(t, "the query", 3200*time.Millisecond)
	})
}

func TestEarlyRangeDuringACommandRunsTwiceOnlyAtFirst(t *testing.T) {
	l := &lateRange{after: 3 * time.Second}
	withScript(t, 1, l.script(), func(t *testing.T, d *desks) {
		d.timeout = 10 * time.Second
		for _, within := range []time.Duration{6200 * time.Millisecond, 3200 * time.Millisecond} {
			d.sendTouches(50, 0)
			time.Sleep(25 * time.Millisecond)
			query := d.sendQueries(1, 0, "range")
			d.calls.Wait()
			query.wantAll(t, "the query", within)
		}
	})
}
