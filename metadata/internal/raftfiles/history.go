package raftfiles

import (
	"bytes"
	"io"

	"github.com/hashicorp/raft"
)

// History is the verified snapshot and entries of a folder that is not open.
type History struct {
	log      *logContent
	snapshot *snapshot // nil if there is none
}

// Whole reports whether release 9 or later has created, replaced or opened the log, and no older release has emptied it since.
// Release 8 empties a lost log, keeps the node's ID, and leaves no trace of that. So any other log may have been emptied.
func (h *History) Whole() bool {
	_, ok := h.log.values[wholeKey]
	return ok
}

// Voters returns those of the newest configuration, which raft would obey whether or not it is committed.
func (h *History) Voters() (ids []string) {
	var newest raft.Configuration
	if h.snapshot != nil {
		newest = h.snapshot.meta.Configuration
	}
	for entry := range h.entries {
		if entry.Type == raft.LogConfiguration {
			newest = raft.DecodeConfiguration(entry.Data)
		}
	}
	for _, server := range newest.Servers {
		if server.Suffrage == raft.Voter {
			ids = append(ids, string(server.ID))
		}
	}
	return ids
}

// Replay gives fsm the snapshot, and all commands after it.
func (h *History) Replay(fsm raft.FSM) error {
	if h.snapshot != nil {
		if err := fsm.Restore(io.NopCloser(bytes.NewReader(h.snapshot.state))); err != nil {
			return err
		}
	}
	for entry := range h.entries {
		if entry.Type == raft.LogCommand {
			fsm.Apply(entry)
		}
	}
	return nil
}

// entries yields those after the snapshot, in order.
func (h *History) entries(yield func(*raft.Log) bool) {
	for index := h.snapshot.index() + 1; h.log.entries[index] != nil; index++ {
		if !yield(h.log.entries[index]) {
			return
		}
	}
}
