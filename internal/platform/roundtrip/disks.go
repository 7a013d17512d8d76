package roundtrip

import (
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/metadata/ring"
)

// OwnDisk returns the backlog of this node's commands in its own commit log.
func (t *Table) OwnDisk() *backlog.Disk {
	if t == nil {
		return nil
	}
	return &t.disk
}

// Disk returns their backlog in the commit log of a peer; nil if there is no connection.
func (t *Table) Disk(node ring.NodeID) *backlog.Disk {
	if f := t.Flow(node); f != nil {
		return &f.disk
	}
	return nil
}

// StoreWindow returns what limits the writes that node stores, its link or its disk; nil if there is no connection.
func (t *Table) StoreWindow(node ring.NodeID) *backlog.Window {
	if f := t.Flow(node); f != nil {
		return f.disk.Behind(&f.Window)
	}
	return nil
}

// CanStore reports whether the StoreWindow of node has room. Every write asks, so it compares link and disk only if one
// of them is full.
func (t *Table) CanStore(node ring.NodeID) bool {
	f := t.Flow(node)
	if f == nil || f.HasRoom() && f.disk.HasRoom() {
		return true
	}
	return f.disk.Behind(&f.Window).HasRoom()
}

// IsDisk reports whether w is the window of a commit log.
func (t *Table) IsDisk(w *backlog.Window) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, f := range t.flows {
		if w == &f.disk.Window {
			return true
		}
	}
	return w == &t.disk.Window
}
