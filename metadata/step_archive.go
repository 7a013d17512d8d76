package metadata

import (
	"math"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
)

// ArchivePatience is how long a cluster keeps tombstones for an archive that stores nothing.
const ArchivePatience = 24 * time.Hour

// Archive is a recent state of the archive that is being written of the cluster.
type Archive struct {
	ID  string `json:"id"`
	Seq uint64 `json:"seq,omitempty"` // it has had the segment of this number
	// Position is a time of stamps. The archive lacks no record below it, and tombstones from it on are kept.
	Position uint64    `json:"position,omitempty"`
	Stored   time.Time `json:"stored"`            // it has all that was acknowledged before
	Failing  string    `json:"failing,omitempty"` // what its archiver has found wrong with it

	Positions *lack.Positions `json:"positions,omitempty"` // they need State.WatermarksByService
}

// lapsedMark begins the ID of what is left of an archive that has stored nothing for ArchivePatience. No archiver can
// continue that and it keeps no tombstones, also on nodes that do not know the mark, but its lag is still reported.
const lapsedMark = "lapsed:"

// Lapsed returns the archive's own id, and whether the cluster has stopped keeping changes for it.
func (a *Archive) Lapsed() (id string, lapsed bool) { return strings.CutPrefix(a.ID, lapsedMark) }

// BeginArchive makes a the cluster's archive, in place of any other.
func BeginArchive(a Archive) Command { return Command{Op: opBeginArchive, Archive: &a} }

// Archived says how far the cluster's archive has come.
func Archived(a Archive) Command { return Command{Op: opArchived, Archive: &a} }

// EndArchive says that the archive id is no longer written.
func EndArchive(id string) Command { return Command{Op: opEndArchive, Archive: &Archive{ID: id}} }

func (s *State) changeArchive(op string, a *Archive) (bool, error) {
	switch old := s.Archive; {
	case a == nil || a.ID == "":
		return false, wire.Errorf(wire.BadRequest, "%s: no archive is named", op)
	case op == opBeginArchive:
		s.Archive = a
	case old == nil && op == opEndArchive:
		return false, nil
	case old == nil || old.ID != a.ID:
		return false, wire.Errorf(wire.Conflict, "%s is not the archive of this cluster", a.ID)
	case op == opEndArchive:
		s.Archive = nil
	case a.Seq < old.Seq || !a.Stored.After(old.Stored):
		return false, nil
	default:
		s.Archive = &Archive{ID: a.ID, Seq: a.Seq, Position: max(a.Position, old.Position), Positions: a.Positions, Stored: a.Stored, Failing: a.Failing}
	}
	return true, nil
}

// KeepsFrom is the time of stamps from which on tombstones are kept: for the archive, or against the records
// that an import may still bring.
func (s *State) KeepsFrom() uint64 {
	if s.Archive == nil {
		return s.importFloor(math.MaxUint64)
	}
	return s.Archive.Position
}

// ServiceKeepsFrom is KeepsFrom for one service.
func (s *State) ServiceKeepsFrom(service string) uint64 {
	if s.Archive == nil {
		return s.importFloorOf(service)
	}
	return s.Archive.Positions.Of(service, s.Archive.Position)
}

// endAbandonedArchive returns the command that lets an archive lapse which has stood still for too long, if it has.
func (s *State) endAbandonedArchive(now time.Time) []Command {
	if s.Archive == nil || now.Sub(s.Archive.Stored) < ArchivePatience {
		return nil
	}
	id, lapsed := s.Archive.Lapsed()
	if lapsed {
		return nil
	}
	return []Command{BeginArchive(Archive{ID: lapsedMark + id, Position: math.MaxUint64, Stored: s.Archive.Stored, Failing: s.Archive.Failing})}
}
