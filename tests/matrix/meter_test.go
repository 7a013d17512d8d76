package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// meter is the workload of memory that a partition owns. It follows "Without a log" in docs/services/leading.md: calls are
// buffered while WhileLeading runs, and saved when it resigns.
//
// Planned work must lose no acknowledged call. A process that dies loses its buffers. Any other loss must be reported by the
// node that had the buffer.
type meter struct {
	*trial
	ledger ledger

	mu      sync.Mutex
	holders map[int]*holder // who has last buffered a call, by its number
}

// holder is the buffer of one call of WhileLeading.
type holder struct {
	*testcluster.Process
	partition ringcore.Partition
	opened    time.Time
}

const meterBook book = "tallies"

var (
	count      = typed.Command[int, none]{Service: string(meterBook), Name: "count"}
	note       = typed.Command[none, none]{Service: string(meterBook), Name: "note"}
	openBuffer = typed.Command[none, none]{Service: string(meterBook), Name: "open"}
	saveBuffer = typed.Command[none, none]{Service: string(meterBook), Name: "save"}
)

func newMeter(tr *trial) workload {
	tr.program.Targets = append(tr.program.Targets, string(meterBook))
	return &meter{trial: tr, ledger: ledger{what: "call"}, holders: make(map[int]*holder)}
}

// buffer is the vnode. Only its commands use its fields.
type buffer struct {
	typed.Methods
	leadFails bool
	opened    time.Time // zero while it is closed
	entries   []entry
}

func (m *meter) services(release disturbance.Release, process *testcluster.Process) []ringcore.Service {
	return []ringcore.Service{{Name: string(meterBook), New: func(partition ringcore.Partition) ringcore.Vnode {
		b := &buffer{leadFails: release.LeadFails}
		onCount := func(tx *ringcore.Tx, number int) (none, error) {
			if b.opened.IsZero() {
				return none{}, enter(tx, newEntry("call", number))
			}
			b.entries = append(b.entries, newEntry("call", number))
			m.mu.Lock()
			defer m.mu.Unlock()
			m.holders[number] = &holder{process, partition, b.opened}
			return none{}, nil
		}
		b.Methods = append(meterBook.methods(), count.By(onCount), note.By(onNote), openBuffer.By(b.onOpen), saveBuffer.By(b.onSave))
		return b
	}}}
}

func (b *buffer) Lead(context.Context, *ringcore.Tx) error {
	if b.leadFails {
		return errors.New("this release cannot lead")
	}
	return nil
}

func onNote(tx *ringcore.Tx, _ none) (none, error) {
	return none{}, typed.Records[bool]{}.Put(tx, tx.Key(), true)
}

func (b *buffer) onOpen(*ringcore.Tx, none) (none, error) {
	b.opened = time.Now()
	return none{}, nil
}

func (b *buffer) onSave(tx *ringcore.Tx, _ none) (none, error) {
	entries := b.entries
	b.opened, b.entries = time.Time{}, nil
	if len(entries) == 0 {
		return none{}, nil
	}
	return none{}, enter(tx, entries...)
}

func (b *buffer) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	if _, err := openBuffer.Do(ctx, lead, string(lead.Key()), none{}); err != nil {
		return err
	}
	<-lead.Resigning()
	_, err := saveBuffer.Do(ctx, lead, string(lead.Key()), none{})
	return err
}

// send makes one call, and reports whether that was buffered.
func (m *meter) send(key string) (buffered bool) {
	m.ledger.place(0, func(number int) error {
		err := m.call(func(ctx context.Context, on *node.Node) error {
			_, err := count.Do(ctx, on, key, number)
			return err
		})
		buffered = m.holderOf(number) != nil
		return err
	})
	return buffered
}

func (m *meter) holderOf(number int) *holder {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.holders[number]
}

func (m *meter) start() {
	for _, key := range m.keys {
		m.send(key)
	}
	m.every(500*time.Millisecond, func() { m.send(testcluster.Pick(m.rand, m.keys)) })
	// Replicas apply a write at different times. A handoff must not take that difference for news.
	m.every(100*time.Millisecond, func() {
		_ = m.call(func(ctx context.Context, on *node.Node) error {
			_, err := note.Do(ctx, on, "note of "+testcluster.Pick(m.rand, m.keys), none{})
			return err
		})
	})
}

func (m *meter) judge() []complaint {
	var cs complaints
	for _, key := range m.keys {
		if err := m.await(func() error { return m.save(key) }); err != nil {
			cs.add(isStuck, "the partition of %s: %v; %s", key, err, m.whatWasSaid(string(meterBook)))
			return cs.list()
		}
	}
	entries, ok := m.read(meterBook, &cs)
	if !ok {
		return cs.list()
	}
	_ = m.ledger.match(entries) // what is missing does not come later
	m.judgeAnswers(&m.ledger, m.mayStop(), &cs)
	for number, call := range m.ledger.orders {
		holder := m.holderOf(number)
		switch {
		case len(call.effects) > 1:
			cs.add(isDoubled, "call %d, of %s, counts %d times", number, clock(call.due), len(call.effects))
		case len(call.effects) > 0 && call.answer == refused:
			cs.add(isWrong, "call %d, of %s, counts although it has failed: %v", number, clock(call.due), call.err)
		case !call.isMissing():
		case holder == nil:
			cs.add(isWrong, "call %d was stored at once, and is gone", number)
		case !m.has(mayCostMemory):
			cs.add(isLost, "call %d, of %s, is gone from %s; %s", number, clock(call.due), holder.Node, m.whatWasSaid(string(meterBook)))
		case !holder.Killed() && !m.hasReported(holder):
			cs.add(isLostSilently, "call %d, of %s, is gone from %s, whose log says nothing of it", number, clock(call.due), holder.Node)
		}
	}
	return cs.list()
}

// save checks that a key's partition buffers calls again, and then has it store them.
func (m *meter) save(key string) error {
	if !m.send(key) {
		return errors.New("its WhileLeading has not opened the buffer")
	}
	return m.call(func(ctx context.Context, on *node.Node) error {
		_, err := saveBuffer.Do(ctx, on, key, none{})
		return err
	})
}

// mayCostMemory reports whether a user would accept that a row takes a buffer. That is so for a fault of a node, and for a
// command that fails or blocks its partition.
func mayCostMemory(row disturbance.Row) bool {
	elsewhere := row.Hits == disturbance.Worker || row.Kind == disturbance.Outages
	timeouts := []string{"a caller's timeout", "a caller's timeout in a slow command", "hot key"} // of commands that write nothing
	isTimeout := slices.ContainsFunc(timeouts, func(name string) bool { return row.Name == disturbance.Named(name).Name })
	return !row.Planned && !elsewhere && !isTimeout
}

// hasReported reports whether a node has logged the loss of a buffer. One that stops may still take a call after that.
func (m *meter) hasReported(h *holder) bool {
	where := fmt.Sprintf("service=%s partition=%d ", meterBook, h.partition)
	return m.alarms.first(h.opened, "log: ", "node="+h.Node, where, "only in memory is lost", "cause=") != ""
}
