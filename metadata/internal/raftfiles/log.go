package raftfiles

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/internal/boltfile"
)

// LogFile is the name of the file with the entries, the term and the vote.
const LogFile = "log.bolt"

// Room is preallocated for the log, so that a full disk does not at once block the ring changes that would free space.
const Room = 2 << 20

// lockTimeout is how long another process may keep the log locked. One that was just killed needs a moment.
const lockTimeout = 10 * time.Second

// logContent is what log.bolt holds.
type logContent struct {
	entries map[uint64]*raft.Log // by index; all have their checksum, and none is ever changed
	values  map[string][]byte    // of the bucket conf, without their checksums
}

func newLogContent() logContent {
	return logContent{entries: make(map[uint64]*raft.Log), values: make(map[string][]byte)}
}

func (c *logContent) number(key string) uint64 {
	if b := c.values[key]; len(b) == 8 {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// span returns the first and the last index, 0 if there is no entry.
func (c *logContent) span() (first, last uint64) {
	for index := range c.entries {
		if first == 0 || index < first {
			first = index
		}
		last = max(last, index)
	}
	return first, last
}

func (c *logContent) equal(other *logContent) bool {
	sameEntry := func(a, b *raft.Log) bool { return bytes.Equal(a.Extensions, b.Extensions) }
	return maps.EqualFunc(c.entries, other.entries, sameEntry) && maps.EqualFunc(c.values, other.values, bytes.Equal)
}

// parseLog verifies the bytes of log.bolt. summed is false if something in it has no checksum.
func parseLog(file []byte) (c logContent, summed bool, err error) {
	buckets, err := boltfile.Read(file)
	if err != nil {
		return c, false, err
	}
	c = newLogContent()
	summed = true
	for name := range buckets {
		if name != "logs" && name != "conf" {
			return c, false, fmt.Errorf("it has a bucket %q", name)
		}
	}
	for key, stored := range buckets["conf"] {
		value, hasSum, err := decodeValue(key, stored)
		if err != nil {
			return c, false, err
		}
		c.values[key] = value
		summed = summed && hasSum
	}
	for key, stored := range buckets["logs"] {
		var l raft.Log
		err := codec.NewDecoderBytes(bytes.Clone(stored), new(codec.MsgpackHandle)).Decode(&l)
		if err != nil || key != string(binary.BigEndian.AppendUint64(nil, l.Index)) {
			return c, false, fmt.Errorf("its entry %x is damaged", key)
		}
		if c.entries[l.Index], err = withChecksum(&l); err != nil {
			return c, false, err
		}
		summed = summed && len(l.Extensions) > 0
	}
	return c, summed, nil
}

// openLog is a log.bolt that is open for writing.
type openLog struct {
	store    *raftboltdb.BoltStore
	file     *os.File // that of store
	held     datadir.Held
	panicked bool // store may still hold its locks
}

// ErrInUse reports that another process has the log open.
var ErrInUse = errors.New("another process has it open: stop that one, or give this node a data directory of its own")

// openLogFile opens a file that is known to be intact.
func openLogFile(path string) (*openLog, error) {
	l := new(openLog)
	scratch := system.IsScratch(path)
	options := &bbolt.Options{Timeout: lockTimeout, NoGrowSync: scratch, NoSync: scratch}
	options.OpenFile = func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		l.file, err = system.OpenFile(name, flag&^os.O_CREATE, mode)
		return l.file, err
	}
	err := l.guard(func() (err error) {
		l.store, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options, NoSync: scratch, MsgpackUseNewTimeFormat: true})
		return err
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		err = ErrInUse
	}
	if err != nil {
		if l.panicked {
			_ = l.close() // else bbolt has closed the file
		}
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	if err := system.Reserve(path, Room); err != nil && !system.IsDiskFull(err) {
		return nil, fmt.Errorf("make room in %s: %w", path, errors.Join(err, l.close()))
	}
	l.held = datadir.Hold(path)
	return l, nil
}

// guard runs code of bbolt. That panics, or faults in its mapping, if the file has been damaged since it was opened.
func (l *openLog) guard(do func() error) (err error) {
	if l.panicked {
		return errors.New("the file of raft's log is damaged")
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if why := recover(); why != nil {
			l.panicked = true
			err = fmt.Errorf("the file of raft's log is damaged: %v", why)
		}
	}()
	return system.RecoverErrno(do())
}

// usable reports whether the store can take writes. It cannot after a commit that failed to map the grown file.
func (l *openLog) usable() bool {
	return l.guard(func() error {
		_, err := l.store.FirstIndex()
		return err
	}) == nil
}

func (l *openLog) close() error {
	if l.panicked { // the mapping stays until the process ends
		return errors.Join(system.Unlock(l.file), l.file.Close())
	}
	return l.store.Close()
}

// writeLog replaces the file at path by one with the content c. A crash leaves the old file or the new. If bbolt created
// the file in place, a crash or a full disk could leave half of one, which never opens.
func writeLog(path string, c *logContent) error {
	path, err := system.Target(path)
	if err != nil {
		return err
	}
	if len(c.entries)+len(c.values) == 0 {
		return system.ReplaceFile(path, boltfile.Empty())
	}
	tmp, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = tmp.Write(boltfile.Empty())
	if err == nil {
		err = fillLog(tmp.Name(), c)
	}
	return system.InstallDurably(tmp, path, err)
}

// fillLog writes c into an empty log, and leaves the sync to the caller.
func fillLog(path string, c *logContent) error {
	store, err := raftboltdb.New(raftboltdb.Options{
		Path: path, BoltOptions: &bbolt.Options{NoGrowSync: true, NoSync: true}, NoSync: true, MsgpackUseNewTimeFormat: true,
	})
	if err != nil {
		return system.RecoverErrno(err)
	}
	entries := make([]*raft.Log, 0, len(c.entries))
	for _, index := range slices.Sorted(maps.Keys(c.entries)) {
		entries = append(entries, c.entries[index])
	}
	err = store.StoreLogs(entries)
	for key, value := range c.values {
		if err == nil {
			err = store.Set([]byte(key), encodeValue(key, value))
		}
	}
	return errors.Join(system.RecoverErrno(err), store.Close())
}
