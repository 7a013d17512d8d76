package restore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Merge is a restore into a cluster that may hold records. A key of an exact service is many records: its state, its
// maps and its calls. If the backup has any of them, all go back; otherwise all stay.
type Merge struct {
	*Restorer
	Chain backup.Chain
	View  *admin.BackupView
	Note  func(format string, args ...any) // is told what stays
}

// Closes returns those of the services that take no requests during the merge.
func (m *Merge) Closes(services []string) (exact []string) {
	for _, s := range m.View.Services {
		if m.View.WholeKeys && s.Exact && slices.Contains(services, s.Name) {
			exact = append(exact, s.Name)
		}
	}
	return exact
}

// Run merges services into a primary. The exact ones come last, so that they are closed no longer than they must be.
func (m *Merge) Run(ctx context.Context, services []string) error {
	exact := m.Closes(services)
	open := slices.DeleteFunc(slices.Clone(services), func(name string) bool { return slices.Contains(exact, name) })
	if err := m.Partitions(ctx, m.Chain, open); err != nil || len(exact) == 0 {
		return err
	}
	return m.Finish(ctx, exact, exact)
}

// Finish closes the services named by closed, unless an unfinished restore has. It then merges services, and opens all.
func (m *Merge) Finish(ctx context.Context, services, closed []string) error {
	id := m.Chain.Newest().ID
	if m.View.WholeKeys {
		if err := m.client.BeginMerge(ctx, id, closed); err != nil {
			return err
		}
	}
	for _, service := range m.Closes(services) {
		if err := m.clear(ctx, service); err != nil {
			return err
		}
	}
	if err := m.Partitions(ctx, m.Chain, services); err != nil {
		return err
	}
	return m.client.EndRestore(ctx, id)
}

// ErrWouldMix is the error of Check.
var ErrWouldMix = errors.New("some member cannot delete that, so the key would be part old and part new")

// Check fails if the cluster cannot set keys back whole, and one of the backup's keys has gained a record since.
func (m *Merge) Check(ctx context.Context, services []string) error {
	if m.View.WholeKeys {
		return nil
	}
	services = slices.DeleteFunc(slices.Clone(services), func(name string) bool { return name == codec.Service })
	return m.client.EachPartition(ctx, services, m.View.Partitions, func(ctx context.Context, service string, p int) error {
		replaced := make(map[digest]bool)
		back, err := m.keysOfBackup(ctx, service, p, func(it *wire.Item) { replaced[digestOf(it.Key)] = true })
		if err != nil {
			return err
		}
		var mixed error
		var sieve host.RestoreSieve
		err = m.eachRecord(ctx, backupclient.FoldRequest(service, p, m.View.Partitions, nil), p, func(it *wire.Item) error {
			o := ownerOf(it)
			if mixed == nil && holdsData(&sieve, it) && !o.inIndex() && back.has(&o) && !replaced[digestOf(it.Key)] {
				mixed = fmt.Errorf("service %s has a state, an entry or a call for the key %.200q that the backup lacks: %w", service, o.key, ErrWouldMix)
			}
			return nil
		})
		return cmp.Or(mixed, err)
	})
}

// holdsData reports whether a record is a state, an entry or a call, and not only upkeep.
func holdsData(sieve *host.RestoreSieve, it *wire.Item) bool {
	return sieve.Pass(it.Key, it.Value) <= host.RestoreCalls
}

// keysOfBackup returns the keys that go back in the cluster's partition p, and calls each with their records.
func (m *Merge) keysOfBackup(ctx context.Context, service string, p int, each func(*wire.Item)) (*keySet, error) {
	keys := newKeySet(service)
	for _, part := range overlapping(ring.Partition(p), m.View.Partitions, m.Chain.Newest().Partitions) {
		var sieve host.RestoreSieve
		err := m.Chain.Records(service, int(part), ctx.Err, func(it *wire.Item) error {
			if holdsData(&sieve, it) {
				keys.add(new(ownerOf(it)))
				each(it)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// remainder is what a merge leaves as it is.
type remainder struct {
	keys     int
	example  string // one of those
	messages int    // whose sender is not known
}

// clear deletes the maps and calls of the keys that go back, and those of their states that the backup will not replace.
func (m *Merge) clear(ctx context.Context, service string) error {
	var mu sync.Mutex // guards all
	var all remainder
	err := m.client.EachPartition(ctx, []string{service}, m.View.Partitions, func(ctx context.Context, _ string, p int) error {
		left, err := m.clearPartition(ctx, service, p)
		mu.Lock()
		defer mu.Unlock()
		all = remainder{all.keys + left.keys, max(all.example, left.example), all.messages + left.messages}
		return err
	})
	if err != nil {
		return err
	}
	if all.keys > 0 {
		m.Note("warning: service %s has keys that the backup lacks: %d, such as %.200q. They stay as they are, with all that "+
			"the restored keys have sent them since, and may be sent that again. What they have sent to the restored keys since is lost, "+
			"and they do not send it again", service, all.keys, all.example)
	}
	if all.messages > 0 {
		m.Note("warning: service %s has messages whose sender is not known: %d. They stay, and a restored key may send them again: "+
			"see ringcore service pending %[1]s, and service parked", service, all.messages)
	}
	return nil
}

// clearBytes is about how much memory the keys take that one reading of a partition finds. More take further readings.
const clearBytes = 64 << 20

func (m *Merge) clearPartition(ctx context.Context, service string, p int) (remainder, error) {
	back, err := m.keysOfBackup(ctx, service, p, func(*wire.Item) {})
	for err == nil {
		c := clearing{back: back, staying: newKeySet(service)}
		err = m.eachRecord(ctx, backupclient.ClosedFoldRequest(service, p, m.View.Partitions), p, c.take)
		if err == nil {
			err = m.deleteRecords(ctx, service, p, c.doomed)
		}
		if c.size < clearBytes {
			return remainder{len(c.staying.keys), c.example, c.messages}, err
		}
	}
	return remainder{}, err
}

// clearing is one reading of a partition of a closed service.
type clearing struct {
	back, staying *keySet
	sieve         host.RestoreSieve
	last          []byte // a retry repeats the records up to this one

	doomed   [][]byte // the keys of the records to delete
	size     int      // of those
	example  string
	messages int
}

func (c *clearing) take(it *wire.Item) error {
	if bytes.Compare(it.Key, c.last) <= 0 || c.size >= clearBytes {
		return nil
	}
	c.last = append(c.last[:0], it.Key...)
	o := ownerOf(it)
	switch {
	case o.kind == stateOfKey && c.back.states[digestOf(o.key)]:
	case c.back.has(&o):
		const overhead = 32
		c.doomed = append(c.doomed, bytes.Clone(it.Key))
		c.size += len(it.Key) + overhead
	case o.inIndex() || !holdsData(&c.sieve, it):
	case o.kind != sentByKey:
		c.staying.add(&o)
		c.example = string(o.key)
	case !c.staying.has(&o):
		c.messages++
	}
	return nil
}

func (m *Merge) deleteRecords(ctx context.Context, service string, p int, keys [][]byte) error {
	out := m.newSender(service, p, m.View.Partitions)
	for _, key := range keys {
		if err := out.add(ctx, &wire.Item{Key: key, Deleted: true}); err != nil {
			return err
		}
	}
	return out.flush(ctx)
}
