package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// dirFormat is the format version of the data directory. A release must raise it before writing any
// file that older releases cannot read.
const dirFormat = 1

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
}

// joinIntent is a join in progress. It is persisted before the request is sent, and kept until the
// outcome is known.
type joinIntent struct {
	Seeds   []string `json:"seeds"`
	Discard bool     `json:"discard,omitempty"`
	Staged  bool     `json:"staged,omitempty"` // to be committed with the cluster's plan
}

// dataDir is a node's data directory, locked.
type dataDir struct {
	path string
	lock *os.File
}

// openDir makes the directory if need be and locks it.
func openDir(path string) (*dataDir, error) {
	for _, name := range []string{"node.json", "clusters"} {
		if err := datadir.CheckLinks(filepath.Join(path, name)); err != nil {
			return nil, fmt.Errorf("data directory: %w", err)
		}
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, unusableDirError(err)
	}
	f, err := os.OpenFile(filepath.Join(path, "LOCK"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, unusableDirError(err)
	}
	if err := system.Lock(f); err != nil {
		return nil, errors.Join(fmt.Errorf("data directory %s is in use by another process: stop that one, or give this node a directory of its own (%w)", path, err), f.Close())
	}
	return &dataDir{path: path, lock: f}, nil
}

// unusableDirError adds advice to an error from creating or writing the data directory.
func unusableDirError(err error) error {
	if errors.Is(err, syscall.ENOTDIR) {
		return fmt.Errorf("data directory: %w: a file has that name; choose another one", err)
	}
	return fmt.Errorf("data directory: %w; choose one that user %d may write to", err, os.Geteuid())
}

// newNodeAdvice is the advice for a data directory that cannot be used. A node cannot know that the others still have
// its data, and without --join it would create a second cluster.
func newNodeAdvice(dir string) string {
	return "start a new node with --join and another, empty data directory. Keep the files in " + dir + " until you have checked that the cluster has all its data"
}

func (d *dataDir) close() error { return errors.Join(system.Unlock(d.lock), d.lock.Close()) }

// cluster is the folder of one cluster's metadata and vnodes. It is never used
// for another cluster.
func (d *dataDir) cluster(id string) string { return filepath.Join(d.path, "clusters", id) }

// load reads node.json; a directory without one gets a new identity.
func (d *dataDir) load() (*identity, error) {
	b, err := os.ReadFile(filepath.Join(d.path, "node.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return d.newIdentity()
	}
	if err != nil {
		return nil, fmt.Errorf("read the node's identity: %w", err)
	}
	var id identity
	err = json.Unmarshal(b, &id)
	if err == nil && id.Format > dirFormat {
		return nil, fmt.Errorf("%s was made by a newer version of this software (its format is %d, this version knows %d): start the newer version again",
			d.path, id.Format, dirFormat)
	}
	for _, cluster := range []string{id.ClusterID, id.Home} { // used as names of directories that may be deleted
		if err == nil && cluster != "" {
			err = wire.CheckName(cluster)
		}
	}
	if err != nil || id.Format != dirFormat || len(id.NodeID) != 16 {
		return nil, fmt.Errorf("%s does not hold a node's identity (%v): restore that file, or %s",
			filepath.Join(d.path, "node.json"), err, newNodeAdvice(d.path))
	}
	return &id, nil
}

func (d *dataDir) newIdentity() (*identity, error) {
	if _, err := os.Stat(filepath.Join(d.path, "clusters")); err == nil {
		return nil, fmt.Errorf("%s holds a cluster's data but no node.json: restore that file, or %s", d.path, newNodeAdvice(d.path))
	}
	return &identity{Format: dirFormat, NodeID: ring.NodeID(system.NodeIDs.Hex(8))}, nil
}

// save replaces node.json durably.
func (d *dataDir) save(id *identity) error {
	b, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return err
	}
	if err := system.ReplaceFile(filepath.Join(d.path, "node.json"), append(b, '\n')); err != nil {
		return fmt.Errorf("save the node's identity: %w", err)
	}
	return nil
}
