package metadata

import (
	"errors"
	"path/filepath"
)

// CheckFiles writes anew each file of the Store that was deleted, replaced or damaged since the Store wrote it. All that
// they hold is in memory too. Call it every few seconds, while Config.Dir is known to be the folder that was opened. It
// leaves a file that is being written to the next call, because that write may hang.
func (s *Store) CheckFiles() error {
	return errors.Join(s.checkStateFile(), s.checkVoteFile(), s.checkRaftFiles(false))
}

const writtenAnew = "a file was deleted, replaced or damaged while the node was using it, and is written anew"

func (s *Store) checkStateFile() error {
	if !s.saving.TryLock() {
		return nil
	}
	defer s.saving.Unlock()
	if !s.stateFile.Touched() {
		return nil
	}
	s.log.Warn(writtenAnew, "file", filepath.Join(s.cfg.Dir, stateFile))
	return s.saveNewest()
}

func (s *Store) checkVoteFile() error {
	if !s.voting.TryLock() {
		return nil
	}
	defer s.voting.Unlock()
	if !s.voteFile.Touched() {
		return nil
	}
	s.log.Warn(writtenAnew, "file", filepath.Join(s.cfg.Dir, voteFile))
	return s.saveVote(*s.vote.Load())
}

func (s *Store) checkRaftFiles(thorough bool) error {
	files := s.home.files.Load()
	if files == nil {
		return nil
	}
	fault, err := files.Check(thorough)
	if fault != nil {
		s.log.Warn(writtenAnew, "file", s.home.folder.Dir, "err", fault)
	}
	return err
}
