package files

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	toolkit "github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Release 8 replaces a partition's file without a note, and crashes before it has renewed the folder's mark. The next
// upgrade takes that file as it is. Without such a run in between, the same file is refused.
func TestFileReplacedByRelease8(t *testing.T) {
	t.Parallel()
	for _, rolledBack := range []bool{true, false} {
		story(t, 1, func(s *site) {
			n := s.members[0]
			id := storage.Identity{ClusterID: s.id, NodeID: string(n.Info().ID), Service: "kv", Partition: 1}
			s.Stop(n)
			s.copyIntoNewFile(n, id, "kv/p0001.bolt")
			if rolledBack {
				s.dropUnknownFields(n)
			}
			n = s.Restart(n)
			if rolledBack {
				s.wantHealed()
				return
			}
			s.AwaitLevel(n, admin.Unavailable, "1 partition of service kv on n1 cannot be read")
		})
	}
}

// copyIntoNewFile gives a stopped node's store another file with the same records, and leaves the journal as it is.
func (s *site) copyIntoNewFile(n *node.Node, id storage.Identity, name string) {
	disk, err := storage.OpenDisk(one(s.t, s.Dir(n), vnodesFolder), storage.Options{})
	s.Must(err)
	former, err := disk.Open(id, name)
	s.Must(err)
	next, err := disk.Create(id, name+".copy")
	s.Must(err)
	s.Must(former.Ascend(nil, func(key []byte, r toolkit.Record) bool {
		next.Append([]storage.Write{{Key: key, Record: r}}, func(error) {}) // Sync reports a failure
		return true
	}))
	s.Must(errors.Join(next.Sync(), storage.Replace(former, next), disk.Close()))
}

// dropUnknownFields rewrites node.json as a start of release 8 does.
func (s *site) dropUnknownFields(n *node.Node) {
	path := filepath.Join(s.Dir(n), "node.json")
	text, err := os.ReadFile(path)
	s.Must(err)
	var fields map[string]any
	s.Must(json.Unmarshal(text, &fields))
	delete(fields, "notes_since")
	delete(fields, "crc32c")
	text, err = json.Marshal(fields)
	s.Must(errors.Join(err, os.WriteFile(path, text, 0o600)))
}

// Under release 8, an operator has deleted the folder of a service that no longer runs. No entry of the commit log is known to
// be that service's, so the log must not be kept for it.
func TestDeletedFolderOfAnIdleServiceKeepsNoLog(t *testing.T) {
	t.Parallel()
	story(t, 1, func(s *site) {
		n := s.members[0]
		_, err := n.Command(s.t.Context(), "register", wire.Call{Key: []byte("key"), Body: []byte("value")})
		s.Must(err)
		s.Stop(n)
		s.Must(os.RemoveAll(one(s.t, s.Dir(n), vnodesFolder+"/register")))
		s.dropUnknownFields(n)
		segments, _ := filepath.Glob(filepath.Join(s.Dir(n), vnodesFolder, "log/*.segment")) // the pattern is valid
		n = s.Restart(n, testcluster.Services())
		for range 48 { // more than a segment
			s.Must(n.KV().Put(s.t.Context(), exact, []byte("large"), make([]byte, 512<<10), kv.Options{}))
		}
		s.Stop(n)
		if _, err := os.Stat(segments[0]); err == nil {
			s.t.Errorf("%s was not trimmed", segments[0])
		}
	})
}

// The commit log is kept for the missing file of a service that does not run. The status says so, until the service is removed.
func TestMissingFileOfAnIdleServiceIsReported(t *testing.T) {
	t.Parallel()
	story(t, 1, func(s *site) {
		n := s.members[0]
		_, err := n.Command(s.t.Context(), "register", wire.Call{Key: []byte("key"), Body: []byte("value")})
		s.Must(errors.Join(err, n.Parts().Meta.Persist()))
		s.AwaitApplied(n)
		s.Crash(n)
		s.unmount(n, vnodesFolder+"/register")
		n = s.Restart(n, testcluster.Services())
		s.AwaitStatus(n, "a check names the commit log", func(v *admin.StatusView) bool {
			return slices.ContainsFunc(v.Checks, func(c admin.NodeCheck) bool { return strings.Contains(c.Detail, "the commit log is kept") })
		})
		s.Change(admin.ChangeRequest{Kind: "remove-service", Service: "register", AcceptLoss: true, Commit: true})
		s.wantHealed()
	})
}
