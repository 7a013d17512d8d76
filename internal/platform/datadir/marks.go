package datadir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"sync"
)

// Mark is stored in a folder that holds promises to other nodes, such as votes and acknowledged writes. It says whose
// folder that is, and identifies its latest use.
type Mark struct {
	Node     string `json:"node"`
	ID       string `json:"id"`                 // drawn at random for each use
	Previous string `json:"previous,omitempty"` // the ID that node.json had when this one was drawn
	Start    uint64 `json:"start"`              // the number of the node's start that has drawn it
}

// Marks is the node's list of the marks that it has last left in its folders. node.json stores it.
//
// A folder can be intact and yet be the wrong one. Say a node starts before its volume is mounted, fills the empty mount
// point from the other replicas, and votes and acknowledges writes there. When the volume returns, all its checksums are
// right, but it knows nothing of those votes and writes. So a node gives each folder a new mark when it begins and ends
// its use, and at a start it compares the folder's mark with its list.
//
// Folder and list cannot be written in one step. The folder comes first, and keeps the ID that it replaces, so a crash
// between the two writes leaves a folder that still matches.
//
// Releases that know no marks drop the list when they rewrite node.json, which they do at each start. A folder that is
// not listed matches whatever its mark, so a rollback causes no false alarm.
//
// A nil *Marks lists nothing and renews nothing.
type Marks struct {
	// NotesSince is the number of the first start since which only releases have run that keep notes of the stores' files.
	NotesSince uint64

	root, node string
	lastStart  uint64 // the number of the start that has last written node.json, before this one
	save       func(ids map[string]string) error

	mu  sync.Mutex        // held during save, but not while a folder is written
	ids map[string]string // by the folder's path below root; replaced, never changed
}

// NewMarks returns the list ids of the node in the data directory root. lastStart is the incarnation in node.json, and save
// must store a new list durably.
func NewMarks(root, node string, lastStart uint64, ids map[string]string, save func(ids map[string]string) error) *Marks {
	return &Marks{root: root, node: node, lastStart: lastStart, ids: ids, save: save}
}

// ErrForeign reports a file or folder that another node has written.
var ErrForeign = errors.New("it is another node's")

// CheckOwner returns ErrForeign, with advice, if the mark that was found in the file at path is not that of node.
func (m Mark) CheckOwner(node, path string) error {
	if m.Node == "" || m.Node == node {
		return nil
	}
	return fmt.Errorf("%s cannot be used: %w. It was written by node %s, and node.json says that this is node %s. "+
		"If the wrong volume is mounted, or node.json was copied here, put the right one back. If this node's own file is lost, "+
		"move the other away, and start the node again", path, ErrForeign, m.Node, node)
}

func (m *Marks) key(folder string) string {
	below, err := filepath.Rel(m.root, folder)
	if err != nil {
		return folder
	}
	return filepath.ToSlash(below)
}

// Last returns the mark that the node has last left in folder. Its ID is empty if the folder is not listed.
func (m *Marks) Last(folder string) Mark {
	if m == nil {
		return Mark{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return Mark{Node: m.node, ID: m.ids[m.key(folder)]}
}

// Lists reports whether the node has left a mark in folder.
func (m *Marks) Lists(folder string) bool { return m.Last(folder).ID != "" }

// Matches reports whether a folder with the mark found is the one that the node has last used. It may also be newer than the
// list, if node.json has been restored from a backup.
func (m *Marks) Matches(folder string, found Mark) bool {
	last := m.Last(folder).ID
	return last == "" || last == found.ID || last == found.Previous || found.Start > m.lastStart
}

// IsCurrent reports whether found is the very mark that is listed for folder. No other folder matches then, except copies
// of this one, so the start need not wait for Renew.
func (m *Marks) IsCurrent(folder string, found Mark) bool {
	return m.Lists(folder) && found.ID == m.Last(folder).ID
}

// Renew gives folder a new mark, which store must write into it durably. When Renew returns nil, no earlier copy of the
// folder matches. Calls for one folder must not overlap.
func (m *Marks) Renew(folder string, store func(Mark) error) error {
	if m == nil {
		return nil
	}
	next := Mark{Node: m.node, ID: rand.Text(), Previous: m.Last(folder).ID, Start: m.lastStart + 1}
	err := store(next)
	if err == nil {
		err = m.change(func(ids map[string]string) { ids[m.key(folder)] = next.ID })
	}
	if err != nil {
		return fmt.Errorf("mark %s as in use: %w", folder, err)
	}
	return nil
}

// Forget takes the folders below dir off the list, because the node deletes them.
func (m *Marks) Forget(dir string) error {
	prefix := m.key(dir) + "/"
	return m.change(func(ids map[string]string) {
		maps.DeleteFunc(ids, func(key, _ string) bool { return strings.HasPrefix(key, prefix) })
	})
}

func (m *Marks) change(edit func(ids map[string]string)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	ids := make(map[string]string)
	maps.Copy(ids, m.ids)
	edit(ids)
	if err := m.save(ids); err != nil {
		return err
	}
	m.ids = ids
	return nil
}
