package host

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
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

// Keys of the journal; see journal_*.go for the others.
const (
	ceilingKey    = "ceiling"  // u64; see journal_clock.go
	sessionPrefix = "session/" // + session: JSON SessionNote
	filePrefix    = "file/"    // + name: empty
)

// OpenJournal opens or creates the journal at path.
func OpenJournal(path string) (*Journal, error) {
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

// MemoryJournal returns a journal without a file.
func MemoryJournal() *Journal { return &Journal{Journal: storage.MemoryJournal()} }

// PutSession writes n down, in place of an earlier note of its session.
func (j *Journal) PutSession(n SessionNote) error {
	b, err := json.Marshal(n)
	if err != nil {
		return fmt.Errorf("note of session %s: %w", n.Session.ID, err)
	}
	return j.Set(sessionPrefix+n.Session.ID, b)
}

// Session is the note of the session id, false if there is none.
func (j *Journal) Session(id string) (SessionNote, bool, error) {
	b, ok := j.Get(sessionPrefix + id)
	if !ok {
		return SessionNote{}, false, nil
	}
	n, err := parseNote(id, b)
	return n, err == nil, err
}

// Sessions is all notes, sorted by session id.
func (j *Journal) Sessions() ([]SessionNote, error) {
	var notes []SessionNote
	for _, id := range j.Keys(sessionPrefix) {
		n, ok, err := j.Session(id)
		if err != nil {
			return nil, err
		}
		if ok { // not deleted meanwhile
			notes = append(notes, n)
		}
	}
	return notes, nil
}

func parseNote(id string, b []byte) (SessionNote, error) {
	var n SessionNote
	if err := json.Unmarshal(b, &n); err != nil {
		return n, fmt.Errorf("note of session %s: %w: %w", id, storage.ErrCorrupt, err)
	}
	return n, nil
}

// DeleteSession forgets the session id; it is no error if there is no note of it.
func (j *Journal) DeleteSession(id string) error { return j.Set(sessionPrefix+id, nil) }

// forgetSession is DeleteSession that does not wait.
func (j *Journal) forgetSession(id string) <-chan error {
	return j.Apply(storage.Change{Key: sessionPrefix + id})
}

// MarkFile notes that the live file name must exist from now on.
func (j *Journal) MarkFile(name string) error { return j.Set(filePrefix+name, []byte{}) }

// UnmarkFile notes that the file need not exist any more.
func (j *Journal) UnmarkFile(name string) error { return j.Set(filePrefix+name, nil) }

// HasFile reports whether the file must exist.
func (j *Journal) HasFile(name string) bool {
	_, ok := j.Get(filePrefix + name)
	return ok
}

// Files is the names of the files that must exist, sorted.
func (j *Journal) Files() []string { return j.Keys(filePrefix) }

// epochKey's value, u64, is the newest epoch that this node has acted on.
const epochKey = "epoch"

// Epoch is the epoch that was last set, 0 if none.
func (j *Journal) Epoch() ring.Epoch { return ring.Epoch(j.Uint64(epochKey)) }

// SetEpoch returns when the epoch is durably at least e.
func (j *Journal) SetEpoch(e ring.Epoch) error { return <-j.Apply(epochChange(e)) }

// SetEpochAndMark is SetEpoch and MarkFile in one.
func (j *Journal) SetEpochAndMark(e ring.Epoch, name string) error {
	return <-j.Apply(epochChange(e), storage.Change{Key: filePrefix + name, Value: []byte{}})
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

const forcedPrefix = "forced/" // + name: u64, the gen

// filledSince is the newest Forced gen up to which the slot under name is filled.
func (j *Journal) filledSince(name string) ring.Gen {
	return ring.Gen(j.Uint64(forcedPrefix + name))
}

func (j *Journal) setFilled(name string, g ring.Gen) error {
	return j.Set(forcedPrefix+name, binary.BigEndian.AppendUint64(nil, uint64(g)))
}

// replicasPrefix + service: the N with which it was first registered here, in decimal.
const replicasPrefix = "replicas/"

// Replicas is the N that the service was first asked for with, which is n if this is the
// first time.
func (j *Journal) Replicas(service string, n int) (int, error) {
	key := replicasPrefix + service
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
