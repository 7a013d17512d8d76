package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// dirFormat is the format version of the data directory. A release must raise it before writing any
// file that older releases cannot read.
const dirFormat = 1

const identityFile = "node.json"

// identity is the content of node.json: the node's permanent identity and its current cluster.
type identity struct {
	Format      int         `json:"format"` // the writer's dirFormat
	NodeID      ring.NodeID `json:"node_id"`
	Name        string      `json:"name"`
	Incarnation uint64      `json:"incarnation"`          // +1 for each start
	ClusterID   string      `json:"cluster_id,omitempty"` // empty until a cluster is created or joined
	Storage     string      `json:"storage"`
	CertsDir    string      `json:"certs_dir,omitempty"` // of the last start, if that was with TLS
	Left        bool        `json:"left,omitempty"`
	Forced      bool        `json:"forced,omitempty"`   // left because it was removed by force
	Home        string      `json:"home,omitempty"`     // the cluster to return to if the staged join is cleared
	Outlived    string      `json:"outlived,omitempty"` // why the recovered cluster cannot use this node's records; it never starts again
	Join        *joinIntent `json:"join,omitempty"`     // a join under way: resumed after a crash

	// SetBack keeps a lone node from starting with --join. Releases before 10 drop it at each start.
	SetBack *laterRing `json:"set_back,omitempty"`

	NotesSince uint64 `json:"notes_since,omitempty"` // see datadir.Marks; releases before 9 drop it at each start

	// Releases before 8 drop these two at each start. Only dataDir sets them.
	Marks    map[string]string `json:"marks,omitempty"`  // see datadir.Marks
	Checksum *uint32           `json:"crc32c,omitempty"` // see identityChecksum
}

// joinIntent is a join in progress. It is persisted before the request is sent, and kept until the
// outcome is known.
type joinIntent struct {
	Seeds   []string `json:"seeds"`
	Discard bool     `json:"discard,omitempty"`
	Staged  bool     `json:"staged,omitempty"` // to be committed with the cluster's plan
}

// identityChecksum covers all other fields of node.json, also those of later releases. It ignores their order and spacing.
func identityChecksum(text []byte) (uint32, error) {
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		return 0, err
	}
	delete(fields, "crc32c")
	sorted, err := json.Marshal(fields)
	return crc32.Checksum(sorted, crc32.MakeTable(crc32.Castagnoli)), err
}

// load reads node.json; a directory without one gets a new identity. name is the node's, for advice; "" if it is not known.
func (d *dataDir) load(name string) (*identity, error) {
	id, err := d.read(name)
	if err != nil {
		return nil, err
	}
	if id.NotesSince == 0 {
		id.NotesSince = id.Incarnation + 1
	}
	d.saved = *id
	d.marks = datadir.NewMarks(d.path, string(id.NodeID), id.Incarnation, id.Marks, d.saveMarks)
	d.marks.NotesSince = id.NotesSince
	return id, nil
}

func (d *dataDir) read(name string) (*identity, error) {
	path := filepath.Join(d.path, identityFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(d.path, "clusters")); err == nil {
			return nil, fmt.Errorf("%s holds a cluster's data but no node.json: %s", d.path, d.identityAdvice(name))
		}
		return &identity{Format: dirFormat, NodeID: ring.NodeID(system.NodeIDs.Hex(8))}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the node's identity: %w", err)
	}
	id, err := parseIdentity(b)
	if err != nil {
		return nil, fmt.Errorf("%s does not hold a node's identity (%v): %s", path, err, d.identityAdvice(name))
	}
	if id.Format > dirFormat {
		return nil, fmt.Errorf("%s was made by a newer version of this software (its format is %d, this version knows %d): start the newer version again",
			d.path, id.Format, dirFormat)
	}
	return id, nil
}

// parseIdentity validates node.json, as far as this release knows its format.
func parseIdentity(text []byte) (*identity, error) {
	text = bytes.TrimPrefix(text, []byte("\ufeff")) // an operator may have written it in an editor
	id := new(identity)
	if err := json.Unmarshal(text, id); err != nil {
		return nil, err
	}
	if sum, err := identityChecksum(text); err != nil || id.Checksum != nil && *id.Checksum != sum {
		return nil, errors.New("its checksum crc32c is wrong; if you have edited it, delete that field")
	}
	if id.Format > dirFormat {
		return id, nil
	}
	for _, cluster := range []string{id.ClusterID, id.Home} { // used as names of directories that may be deleted
		if err := wire.CheckName(cluster); cluster != "" && err != nil {
			return nil, err
		}
	}
	if id.Format != dirFormat || len(id.NodeID) != 16 {
		return nil, errors.New("it lacks a format or a node's id")
	}
	return id, nil
}

// identityAdvice says what to do about a node.json that is lost. If the metadata has a member of that name, it prints a
// command that writes the file anew. The node does not do that by itself, because an operator may have deleted the file
// from a copy of a running node's disk, to get a new node.
func (d *dataDir) identityAdvice(name string) string {
	advice := "restore that file, or " + newNodeAdvice(d.path)
	clusters := system.Glob(d.path, "clusters/*")
	if len(clusters) != 1 {
		return advice
	}
	st, _ := metadata.Load(clusters[0])
	if st == nil {
		return advice
	}
	m, known := st.MemberByName(name)
	if !known || m.Gone() {
		return advice
	}
	// Only starts that change the member's profile are counted in the metadata, and a later start must have a higher number.
	const uncounted = 1000
	storage := "memory"
	if len(system.Glob(clusters[0], "vnodes*")) > 0 {
		storage = "disk"
	}
	text, _ := json.Marshal(identity{ // strings and numbers
		Format: dirFormat, NodeID: m.ID, Name: name, Incarnation: m.Incarnation + uncounted, ClusterID: st.ClusterID, Storage: storage,
	})
	path := system.ShellWord(filepath.Join(absolute(d.path), identityFile))
	return fmt.Sprintf("%s. If this is the directory of %s, and no copy of it runs elsewhere, this writes the file anew: echo %s >%s",
		advice, name, system.ShellWord(string(text)), path)
}

// save replaces node.json durably.
func (d *dataDir) save(id *identity) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := *id
	next.Marks = d.saved.Marks
	return d.write(next)
}

func (d *dataDir) saveMarks(ids map[string]string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := d.saved
	next.Marks = ids
	return d.write(next)
}

// checkIdentity writes node.json anew if it was deleted or changed.
func (d *dataDir) checkIdentity() (rewritten bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.file.Touched() {
		return false, nil
	}
	err = d.write(d.saved)
	return err == nil, err
}

// write makes id the content of node.json. d.mu is held.
func (d *dataDir) write(id identity) error {
	b, _ := json.Marshal(id) // strings, numbers and flags
	sum, _ := identityChecksum(b)
	id.Checksum = &sum
	b, _ = json.MarshalIndent(id, "", "  ")
	path := filepath.Join(d.path, identityFile)
	err := d.held.Check()
	if err == nil {
		err = system.ReplaceFile(path, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("save the node's identity: %w", err)
	}
	d.saved = id
	d.file = datadir.Hold(path)
	return nil
}
