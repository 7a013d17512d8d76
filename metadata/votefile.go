package metadata

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const voteFile = "vote.json"

// storedVote is vote.json. Releases before 8 write it without a checksum, and only once they have voted.
type storedVote struct {
	vote
	Checksum *uint32 `json:"crc32c,omitempty"` // of the vote and the node's id
}

func (v vote) checksum(node ring.NodeID) uint32 {
	return crc32.Checksum(fmt.Appendf(nil, "%s %d %t %t", node, v.Ballot, v.Promised, v.Abandoned), castagnoli)
}

// openVote reads the node's vote. One whose file is damaged or lost may have voted either way, so it can neither promise
// nor abandon by itself any ballot up to that of st.
//
// The file is written before raft's folder gets its first mark. From then on, a missing file is a lost one.
func (s *Store) openVote(st *State) error {
	path := filepath.Join(s.cfg.Dir, voteFile)
	b, err := os.ReadFile(path)
	var stored storedVote
	switch {
	case errors.Is(err, fs.ErrNotExist) && !s.cfg.Marks.Lists(raftFolder(s.cfg.Dir, st.Generation().N)):
	case json.Unmarshal(b, &stored) != nil, stored.Checksum != nil && *stored.Checksum != stored.checksum(s.self):
		s.log.Warn("the node's last vote is lost: it takes no part in a ballot that is open now", "file", path)
		stored = storedVote{vote: vote{Ballot: st.Epoch}}
	}
	s.vote.Store(&stored.vote)
	if stored.Checksum == nil {
		return s.saveVote(stored.vote)
	}
	s.voteFile = datadir.Hold(path)
	return nil
}

// saveVote durably writes vote.json. s.voting is held, unless s is not shared yet.
func (s *Store) saveVote(v vote) error {
	path := filepath.Join(s.cfg.Dir, voteFile)
	b, _ := json.Marshal(storedVote{v, new(v.checksum(s.self))}) // numbers and flags
	if err := system.ReplaceFile(path, b); err != nil {
		return fmt.Errorf("write the vote: %w", err)
	}
	s.voteFile = datadir.Hold(path)
	return nil
}
