package raftfiles

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// Replacement is what raft's leader sends to a node that has lost its log: a snapshot, and the newest entries that the
// snapshot includes. It travels as deflated JSON; see MarshalJSON.
//
// The entries add nothing to the State, but raft needs at least the last of them. Once a follower has later entries, it
// looks for a request's preceding entry only in its log, never in its snapshot. Without that entry it would refuse a
// repeated request, the leader would go back to entry 1, and the follower would never catch up.
type Replacement struct {
	Snapshot raft.SnapshotMeta `json:"snapshot"`
	State    []byte            `json:"state"`
	Entries  []*raft.Log       `json:"entries"` // in order, up to the snapshot's index
}

// plainReplacement is a Replacement without its methods.
type plainReplacement Replacement

// maxInflated limits the JSON of a Replacement that arrives. It is several times what any State that fits into a frame needs.
const maxInflated = 64 << 20

// MarshalJSON returns a string with the deflated JSON of r's fields. Plainly, the State would grow by a third, and have the
// entries beside it. A State that still fits into the frame of a watch could then be too large to heal a node.
func (r *Replacement) MarshalJSON() ([]byte, error) {
	var deflated bytes.Buffer
	w, _ := flate.NewWriter(&deflated, flate.BestSpeed) // the level is valid
	if err := errors.Join(json.NewEncoder(w).Encode((*plainReplacement)(r)), w.Close()); err != nil {
		return nil, err
	}
	return json.Marshal(deflated.Bytes())
}

// UnmarshalJSON undoes MarshalJSON.
func (r *Replacement) UnmarshalJSON(text []byte) error {
	var deflated []byte
	if err := json.Unmarshal(text, &deflated); err != nil {
		return err
	}
	plain := io.LimitReader(flate.NewReader(bytes.NewReader(deflated)), maxInflated)
	return json.NewDecoder(plain).Decode((*plainReplacement)(r))
}

// replacementBytes limits the commands in a Replacement's entries, except for the last one.
const replacementBytes = 1 << 20

// Replacement returns the folder's snapshot for another node. It fails if the snapshot's last entry has been compacted away.
func (f *Folder) Replacement() (*Replacement, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	last := f.log.entries[f.snapshot.index()]
	if last == nil {
		return nil, errors.New("raft's log lacks the last entry of its snapshot")
	}
	r := &Replacement{Snapshot: f.snapshot.meta, State: f.snapshot.state}
	room := replacementBytes
	for entry := last; entry != nil && room > 0; entry = f.log.entries[entry.Index-1] {
		r.Entries = append(r.Entries, entry)
		room -= len(entry.Data)
	}
	slices.Reverse(r.Entries)
	return r, nil
}

// Check returns why node must not start from r. A snapshot whose configuration names the node may be older than the node's
// removal from raft.
func (r *Replacement) Check(node string) error {
	meta := &r.Snapshot
	names := func(s raft.Server) bool { return string(s.ID) == node }
	switch {
	case len(meta.Configuration.Servers) == 0 || slices.ContainsFunc(meta.Configuration.Servers, names):
		return errors.New("the snapshot was not taken after this node's removal from raft")
	case !isSnapshotName(meta.ID) || filepath.Base(meta.ID) != meta.ID || meta.Size != int64(len(r.State)) || len(r.Entries) == 0:
		return errors.New("the snapshot is malformed")
	}
	first := meta.Index + 1 - uint64(len(r.Entries))
	for i, entry := range r.Entries {
		if entry == nil || entry.Index != first+uint64(i) || len(entry.Extensions) == 0 {
			return errors.New("the snapshot's entries are malformed")
		}
		if _, err := withChecksum(entry); err != nil {
			return err
		}
	}
	return nil
}

// Replace gives a folder that is lost the content of r, and opens it. The node forgets its votes, and takes the term of the
// snapshot's last entry. It must have checked r.
//
// The old log is emptied first, and an empty file is lost. The new log comes into being in one step, with its entries, its
// term and the key that requires the snapshot. So a crash at any step leaves the folder either lost or complete.
func Replace(cfg Config, r *Replacement) (*Folder, error) {
	old, err := findSnapshots(cfg.Dir, cfg.Node)
	if err != nil {
		return nil, err
	}
	if old.newest != nil {
		old.others = append(old.others, filepath.Join(cfg.Dir, snapshotsDir, old.newest.meta.ID))
	}
	f := &Folder{cfg: cfg, log: r.logContent(), snapshot: &snapshot{r.Snapshot, r.State}}
	for _, write := range []func() error{
		f.emptyLog,
		func() error { return removeAll(old.others) },
		func() error { return f.snapshot.write(cfg.Dir, cfg.Node) },
		f.rewriteLog,
		f.renewMark,
	} {
		if cfg.BeforeWrite != nil {
			err = cfg.BeforeWrite(f.Path())
		}
		if err == nil {
			err = write()
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("replace %s: %w", cfg.Dir, err), f.closeFile())
		}
	}
	return f, nil
}

func (r *Replacement) logContent() logContent {
	c := newLogContent()
	for _, entry := range r.Entries {
		c.entries[entry.Index] = entry
	}
	c.values[termKey] = binary.BigEndian.AppendUint64(nil, r.Snapshot.Term)
	c.values[snapshotKey] = binary.BigEndian.AppendUint64(nil, r.Snapshot.Index)
	c.values[wholeKey] = nil
	return c
}

// emptyLog durably leaves a log's file of no bytes.
func (f *Folder) emptyLog() error {
	if err := os.MkdirAll(filepath.Join(f.cfg.Dir, snapshotsDir), 0o700); err != nil {
		return err
	}
	path, err := system.Target(f.Path())
	if err != nil {
		return err
	}
	return system.ReplaceFile(path, nil)
}
