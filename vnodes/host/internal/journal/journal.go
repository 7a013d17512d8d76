package journal

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Journal holds what the host must know after a restart besides records: the clock's
// ceiling, the sessions of transfers, and the names of the files that must exist, so
// that a lost one is noticed. It gives types to the keys of a storage.Journal.
type Journal struct {
	*storage.Journal
	life atomic.Uint64 // of the clock
}

// The keys of the journal, and their values. Those that are exported belong to a part of the host.
const (
	ceilingKey     = "ceiling"     // u64; see ceilingOf
	passedKey      = "passed"      // u64: see Passed
	epochKey       = "epoch"       // u64: the newest epoch that this node has acted on
	sessionPrefix  = "session/"    // + session: a SessionNote as JSON
	FilePrefix     = "file/"       // + file: empty
	ReplicasPrefix = "replicas/"   // + service: the N of its first registration here, in decimal
	RemovedKey     = "removed"     // u64: the epoch up to which the data of removed services is deleted
	LogMadeKey     = "log/made"    // empty: the consensus log must exist
	LogLostKey     = "log/lost"    // empty: it was lost once, so a group that is not in it may have forgotten something
	LogAwaitedKey  = "log/awaited" // empty: it has been blocked since a crash, and the slots that need it are StaleUnapplied
	NewcomerKey    = "newcomer"    // empty: this node lacks the other members' notes of hint leases
	HolderPrefix   = "holder/"     // + owner + "/" + holder: a hint lease as JSON
	ForcedPrefix   = "forced/"     // + file: u64, the newest Forced gen up to which the slot is filled
	MarkKey        = "mark"        // the folder's datadir.Mark, as JSON
	ReplacedKey    = "replaced"    // empty: this journal replaces a lost one, and has not got a mark yet
	ReceiptKey     = "log/receipt" // how far the commit log was durable; absent after a clean stop
	StalePrefix    = "stale/"      // + file: why the slot must merge the other replicas; empty if it has only lost its journal
	HintPrefix     = "hints/"      // + file: empty; hints that must exist, as release 8 has listed them
	NotePrefix     = "note/"       // + file: which file a store has, and how far that is flushed; see storage.Options.Note
	SealKey        = "notes"       // what the notes were written under; they count only while that is so
	RepairPrefix   = "repair/"     // + file: a rebuild that is under way, as JSON
)

// The values under StalePrefix that say that a slot may lack acknowledged writes.
const (
	StaleOld       = "old"       // its folder is an older one
	StaleUnapplied = "unapplied" // the node has crashed, and the consensus log with its newest writes is lost
)

// File is the journal's name in the directory of the vnodes.
const File = "journal.bolt"

// ReadEpoch reads Epoch from the closed journal at path; 0 if there is none.
func ReadEpoch(path string) (ring.Epoch, error) {
	j, err := storage.ReadJournal(path)
	if err != nil {
		return 0, err
	}
	return ring.Epoch(j.Uint64(epochKey)), nil
}

// Open opens or creates the journal at path.
func Open(path string) (*Journal, error) {
	keys, err := storage.OpenJournal(path)
	if err != nil {
		return nil, err
	}
	j := &Journal{Journal: keys}
	for _, suffix := range j.Keys(ceilingKey) {
		value, _ := j.Get(ceilingKey + suffix)
		if err := j.loadCeiling(ceilingKey+suffix, value); err != nil {
			return nil, fmt.Errorf("open journal: %w", errors.Join(err, j.Close()))
		}
	}
	return j, nil
}

// Memory returns a journal without a file.
func Memory() *Journal { return &Journal{Journal: storage.MemoryJournal()} }

// MarkFile notes that the live file name must exist from now on.
func (j *Journal) MarkFile(name string) error { return j.Set(FilePrefix+name, []byte{}) }

// UnmarkFile notes that the file need not exist any more.
func (j *Journal) UnmarkFile(name string) error { return j.Set(FilePrefix+name, nil) }

// HasFile reports whether the file must exist.
func (j *Journal) HasFile(name string) bool {
	_, ok := j.Get(FilePrefix + name)
	return ok
}

// Files is the names of the files that must exist, sorted.
func (j *Journal) Files() []string { return j.Keys(FilePrefix) }

// Epoch is the epoch that was last set, 0 if none.
func (j *Journal) Epoch() ring.Epoch { return ring.Epoch(j.Uint64(epochKey)) }

// SetEpoch returns when the epoch is durably at least e.
func (j *Journal) SetEpoch(e ring.Epoch) error { return <-j.Apply(epochChange(e)) }

// SetEpochAndMark is SetEpoch and MarkFile in one.
func (j *Journal) SetEpochAndMark(e ring.Epoch, name string) error {
	return <-j.Apply(epochChange(e), storage.Change{Key: FilePrefix + name, Value: []byte{}})
}

func epochChange(e ring.Epoch) storage.Change {
	return storage.Raise(epochKey, uint64(e))
}

// PinEpoch durably records that this node acts on the ring of epoch e, so that it never
// serves by an older one, whatever metadata a restart finds. It must precede anything that
// is right only under that ring: using data that came with it, deleting data that left
// with it, or telling another node that it is known here.
func (j *Journal) PinEpoch(e ring.Epoch) error {
	if e <= j.Epoch() {
		return nil
	}
	if err := j.SetEpoch(e); err != nil {
		return fmt.Errorf("note the ring's epoch: %w", err)
	}
	return nil
}

// Replicas is the N that the service was first asked for with, which is n if this is the
// first time.
func (j *Journal) Replicas(service string, n int) (int, error) {
	key := ReplicasPrefix + service
	b, known := j.Get(key)
	if !known {
		return n, j.Set(key, strconv.AppendInt(nil, int64(n), 10))
	}
	first, err := strconv.Atoi(string(b))
	if err != nil {
		return 0, fmt.Errorf("%w: %w", storage.ErrCorrupt, err)
	}
	return first, nil
}

// The clock's ceiling is under ceilingKey. Each time that the clock is set back it gets
// a life of its own, and the ceiling of life n is under ceilingKey/n: those of earlier
// ones stay, and do not count any more.

// ceilingOf is the key of a life's ceiling.
func ceilingOf(life uint64) string {
	if life == 0 {
		return ceilingKey
	}
	return ceilingKey + "/" + strconv.FormatUint(life, 10)
}

// loadCeiling validates a stored ceiling and tracks the clock's life. It ignores other keys.
func (j *Journal) loadCeiling(key string, value []byte) error {
	text, later := strings.CutPrefix(key, ceilingKey+"/")
	if key != ceilingKey && !later {
		return nil
	}
	if len(value) != 8 {
		return fmt.Errorf("%s of %d bytes: %w", key, len(value), storage.ErrCorrupt)
	}
	if !later {
		return nil
	}
	life, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return fmt.Errorf("%s: %w: %w", key, storage.ErrCorrupt, err)
	}
	j.life.Store(max(j.Life(), life))
	return nil
}

// Ceiling is the highest ceiling set in this life of the clock, 0 if none.
func (j *Journal) Ceiling() uint64 {
	return j.Uint64(ceilingOf(j.Life()))
}

// SetCeiling returns when the ceiling is durably at least c.
func (j *Journal) SetCeiling(c uint64) error { return j.setCeiling(j.Life(), c) }

func (j *Journal) setCeiling(life, c uint64) error {
	return <-j.Apply(storage.Raise(ceilingOf(life), c))
}

// Rewind begins another life of the clock, with the ceiling c. It must not be called
// beside SetCeiling.
func (j *Journal) Rewind(c uint64) error {
	life := j.Life() + 1
	if err := j.setCeiling(life, c); err != nil {
		return err
	}
	j.life.Store(life)
	return nil
}

// Passed is the time that no life of the clock issues, nor anything below it.
func (j *Journal) Passed() uint64 {
	return j.Uint64(passedKey)
}

// Pass returns when Passed is durably at least t.
func (j *Journal) Pass(t uint64) error {
	return <-j.Apply(storage.Raise(passedKey, t))
}

// Life is how often the clock was set back.
func (j *Journal) Life() uint64 { return j.life.Load() }
