package metadata

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Supersede says that this cluster has written the archive source, and that the cluster by has written its segment of
// that number since. It then takes no writes.
func Supersede(source string, segment uint64, by string) Command {
	return Command{Op: opSupersede, Standby: &StandbyChange{Standby: Standby{Source: source, Applied: Segment{Number: segment, Writer: by}}}}
}

// Rehearse makes a standby of the archive source a primary that does not take the archive over.
func Rehearse(source string) Command {
	return Command{Op: opRehearse, Standby: &StandbyChange{Standby: Standby{Source: source}}}
}

func errTakenOver(by string) error {
	return wire.Errorf(wire.Refused, "cluster %s has taken the archive over, and this one has writes that never reached it: "+
		"back this cluster up, and follow with a new one", by)
}

// LosesArchive reports whether the cluster counts itself the writer of the archive source, and knows of no segment as
// late as that number. One that has gone its own way does not: it writes another archive, or was promoted without this.
func (s *State) LosesArchive(source string, segment uint64) bool {
	role := s.Ring.Policy.Role
	at := s.Standby
	switch {
	case role == ring.Standby || role == ring.Restoring || at != nil && at.SupersededBy != "":
		return false
	case s.Archive != nil:
		id, _ := s.Archive.Lapsed()
		return id == source && s.Archive.Seq < segment
	case at == nil || at.Source != source: // it was told that the archive is not continued
		return role == ring.Primary
	}
	tookOver := at.Applied.Takeover && at.Applied.Writer == s.ClusterID
	return (tookOver || role == ring.Demoting) && at.Applied.Number < segment
}

func (s *State) supersede(c *StandbyChange) (bool, error) {
	switch by := c.Applied.Writer; {
	case c.Source == "" || by == "" || by == s.ClusterID:
		return false, wire.Errorf(wire.BadRequest, "%s needs the ids of an archive and of another cluster", opSupersede)
	case !s.LosesArchive(c.Source, c.Applied.Number):
		return false, nil
	case s.Ring.Splitting(): // only a primary is resized, and this one's writes do not count
		s.cancelResize("another cluster has taken the archive over")
	}
	s.Archive = nil
	s.Standby = &Standby{Source: c.Source, Applied: Segment{Writer: s.ClusterID}, SupersededBy: c.Applied.Writer}
	return true, s.setRole(ring.Demoting, nil)
}

func (s *State) rehearse() (bool, error) {
	switch at := s.Standby; {
	case s.Ring.Policy.Role != ring.Standby || at.Applied.Writer == s.ClusterID: // its archiver would go on
		return false, wire.Errorf(wire.Refused, "a promotion is rehearsed on a standby of another cluster")
	case !at.Whole():
		return false, wire.Errorf(wire.Conflict, "the import of segments %d to %d is unfinished", at.Applied.Number+1, at.Begun)
	}
	s.Standby.Rehearsal = true
	return true, s.promote()
}
