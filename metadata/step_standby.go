package metadata

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Standby is how far a cluster has come in the archive that it follows, or in a restore. Its role is in ring.Policy.
// A promotion leaves it as it is, for the way back.
type Standby struct {
	Source string `json:"source"`         // the id of the archive, or of the backup
	URL    string `json:"url,omitempty"`  // where an importer has last found the archive
	Base   string `json:"base,omitempty"` // the archive's full backup that the import began with; empty for a restore with new stamps

	Applied Segment   `json:"applied,omitzero"`   // all records up to here are imported
	Begun   uint64    `json:"begun,omitempty"`    // records of the segments up to this one may have arrived
	Fixed   time.Time `json:"fixed,omitzero"`     // none of them was written after
	AskedBy int64     `json:"asked_by,omitempty"` // until this time, in ms, the importer is asked to promote the cluster
	Lossy   bool      `json:"lossy,omitempty"`    // even if the primary was not demoted

	// SupersededBy is the cluster that has taken the archive from this one, which stays demoting.
	SupersededBy string `json:"superseded_by,omitempty"`
	Rehearsal    bool   `json:"rehearsal,omitempty"` // the promotion was only rehearsed

	Ledger    *lack.Ledger    `json:"lacks,omitempty"`     // the services that are behind Applied; nil if none ever was
	Positions *lack.Positions `json:"positions,omitempty"` // of Applied; they need State.WatermarksByService
}

// Segment is a point of an archive at which no transaction is half done.
type Segment struct {
	Number   uint64    `json:"number"`
	Writer   string    `json:"writer,omitempty"`   // the id of the cluster that has written it
	Time     time.Time `json:"time,omitzero"`      // the archive has all writes that were acknowledged before
	Position uint64    `json:"position,omitempty"` // no later segment adds a record that is stamped below this time
	End      bool      `json:"end,omitempty"`      // its writer was demoted, and has written nothing since
	Takeover bool      `json:"takeover,omitempty"` // it has no records, and gives the archive to its writer
	Idle     bool      `json:"idle,omitempty"`     // nobody wrote at that time, so the next segment may be a heartbeat
}

// Whole reports whether the imported records show the state at the end of one segment, with no later segment half applied.
func (s *Standby) Whole() bool { return s.Applied.Number >= s.Begun && s.Applied.Writer != "" }

// StandbyChange is the argument of the commands below, each of which uses some of its fields.
type StandbyChange struct {
	Standby
	Services []string                    `json:"services,omitempty"`
	Exact    *bool                       `json:"exact,omitempty"`  // the mode of buckets without one
	Buckets  map[string]wire.BucketProps `json:"buckets,omitzero"` // nil leaves them as they are
	From     uint64                      `json:"from,omitempty"`
	Serve    bool                        `json:"serve,omitempty"`
}

// BeginRestore closes services of a primary for the restore of source; all if none is named. base is as in Standby.
func BeginRestore(source, base string, services []string) Command {
	return Command{Op: opRestore, Standby: &StandbyChange{Standby: Standby{Source: source, Base: base}, Services: services}}
}

// BeginImport announces the records of the segments up to the one numbered to, which were written before fixed.
// Unless buckets is nil, the buckets get those properties, and exact is their default mode.
func BeginImport(source, url string, to uint64, fixed time.Time, buckets map[string]wire.BucketProps, exact bool) Command {
	return Command{Op: opImport, Standby: &StandbyChange{Standby: Standby{Source: source, URL: url, Begun: to, Fixed: fixed.UTC()}, Buckets: buckets, Exact: &exact}}
}

// EndImport says that all records after the segment numbered from and up to to are on a majority of their replicas.
// With serve, a cluster that has been restoring becomes a standby. So does one that is demoting, if to is its End.
// A takeover by this cluster promotes it.
func EndImport(source, url string, from uint64, to Segment, serve bool) Command {
	return Command{Op: opImported, Standby: &StandbyChange{Standby: Standby{Source: source, URL: url, Applied: to}, From: from, Serve: serve}}
}

// Demote makes a primary refuse commands from now on, so that its archive can end.
func Demote(now time.Time) Command {
	return Command{Op: opDemote, Standby: &StandbyChange{Standby: Standby{Applied: Segment{Time: now.UTC()}}}}
}

// AskPromotion asks the importer to promote the cluster before a time. See Standby for lossy.
func AskPromotion(by time.Time, lossy bool) Command {
	return Command{Op: opAskPromotion, Standby: &StandbyChange{Standby: Standby{AskedBy: millis(by), Lossy: lossy}}}
}

// Promote makes the cluster a primary without a takeover, unless its progress is no longer as in seen.
func Promote(seen *Standby) Command {
	return Command{Op: opPromote, Standby: &StandbyChange{Standby: Standby{Source: seen.Source, Begun: seen.Begun, Applied: seen.Applied}}}
}

// changeStandby applies the commands above.
func (s *State) changeStandby(op string, c *StandbyChange) (bool, error) {
	role := s.Ring.Policy.Role
	switch {
	case c == nil:
		return false, wire.Errorf(wire.BadRequest, "%s: no argument", op)
	case s.Ring.Splitting() && (op == opRestore || op == opDemote): // only a primary is resized
		return false, s.resizing()
	case op == opSupersede:
		return s.supersede(c)
	case op == opRestore:
		return s.beginRestore(c)
	case op == opDemote:
		return s.demote(c)
	case role == ring.Primary && op == opPromote:
		return false, nil
	case role == ring.Primary:
		return false, wire.Errorf(wire.Refused, "this cluster is a primary")
	case s.Standby.SupersededBy != "" && op != opPromote:
		return false, errTakenOver(s.Standby.SupersededBy)
	}
	s.Standby = new(*s.Standby)
	switch {
	case op == opAskPromotion:
		s.Standby.AskedBy = c.AskedBy
		s.Standby.Lossy = c.Lossy
		return true, nil
	case c.Source != s.Standby.Source:
		return false, wire.Errorf(wire.Refused, "this cluster has the records of %s, not of %s: use a new cluster", s.Standby.Source, c.Source)
	case op == opImport && c.Ledger != nil:
		return s.replaceLacks(c)
	case op == opImport:
		return s.beginImport(c)
	case op == opImported:
		return s.endImport(c)
	case op == opRehearse:
		return s.rehearse()
	case c.Begun != s.Standby.Begun || c.Applied.Number != s.Standby.Applied.Number:
		return false, wire.Errorf(wire.Conflict, "the importer has imported more meanwhile")
	}
	if role == ring.Demoting {
		s.Archive = nil // it may have its End
	}
	return true, s.promote()
}

// setRole begins a conversion, whose new gens fence off the requests that were planned under the old role.
func (s *State) setRole(role ring.Role, services []string) error {
	p := s.editPolicy()
	p.Role = role
	p.Restores = services
	return s.beginConversion(false)
}

func (s *State) beginRestore(c *StandbyChange) (bool, error) {
	switch role := s.Ring.Policy.Role; {
	case role == ring.Restoring && s.Standby.Source == c.Source && s.Standby.Base == c.Base && slices.Equal(s.Ring.Policy.Restores, c.Services):
		return false, nil
	case role == ring.Restoring && s.Standby.Base != "" && s.Standby.Begun == 0: // no record has come
	case role == ring.Restoring:
		return false, wire.Errorf(wire.Refused, "another restore, of %s, is unfinished here: run that again as it was, or use a new cluster", s.Standby.Source)
	case role != ring.Primary:
		return false, wire.Errorf(wire.Refused, "this cluster is a standby: promote it first, or use a new cluster")
	case c.Base != "" && s.Archive != nil:
		return false, wire.Errorf(wire.Unmet, "this cluster writes an archive: import one into a new cluster")
	case c.Source == "":
		return false, wire.Errorf(wire.BadRequest, "a restore needs the id of its backup or archive")
	}
	s.Standby = &Standby{Source: c.Source, Base: c.Base}
	return true, s.setRole(ring.Restoring, c.Services)
}

func (s *State) beginImport(c *StandbyChange) (bool, error) {
	switch role := s.Ring.Policy.Role; {
	case role == ring.Demoting || role == ring.Restoring && s.Standby.Base == "":
		return false, wire.Errorf(wire.Conflict, "this cluster is %s, and imports nothing", role)
	case role == ring.Restoring && s.Standby.Begun == 0 && s.Floors != nil:
		// The cluster is empty, and the records to come are old. The new gens make each replica learn that before it
		// takes any.
		s.Floors = nil
		if err := s.beginConversion(false); err != nil {
			return false, err
		}
	}
	s.Standby.URL = cmp.Or(c.URL, s.Standby.URL)
	s.Standby.Begun = max(s.Standby.Begun, c.Begun)
	if c.Fixed.After(s.Standby.Fixed) {
		s.Standby.Fixed = c.Fixed
	}
	if c.Buckets == nil || c.Exact == nil || c.Begun < s.Standby.Begun {
		return true, nil
	}
	return true, s.followBuckets(c.Buckets, *c.Exact)
}

// replaceLacks fails if the ledger or the announced segments have changed since the proposer saw them.
func (s *State) replaceLacks(c *StandbyChange) (bool, error) {
	if c.Begun != s.Standby.Begun || c.Ledger.Revision != s.Standby.Ledger.Copy().Revision+1 {
		return false, wire.Errorf(wire.Conflict, "another importer has gone on meanwhile")
	}
	s.Standby.Ledger = c.Ledger
	return true, nil
}

// followBuckets gives the buckets the properties and modes that they have in the primary.
func (s *State) followBuckets(buckets map[string]wire.BucketProps, exact bool) error {
	if len(buckets) > maxBuckets {
		return wire.Errorf(wire.BadRequest, "%d buckets with properties: at most %d", len(buckets), maxBuckets)
	}
	if exact != s.Ring.Policy.Default.Exact { // the promotion converts the slots
		if _, err := s.use(ExactCapability, 1); err != nil {
			return err
		}
		s.editPolicy().Default.Exact = exact
	}
	names := slices.Concat(slices.Sorted(maps.Keys(s.Buckets)), slices.Sorted(maps.Keys(buckets)))
	s.Buckets = nil
	for _, name := range names {
		props := buckets[name]
		if err := s.setMode(name, props); err != nil {
			return err
		}
		if props != (wire.BucketProps{}) {
			put(&s.Buckets, name, props)
		}
	}
	return nil
}

func (s *State) endImport(c *StandbyChange) (bool, error) {
	at := s.Standby
	role := s.Ring.Policy.Role
	own := c.Applied.Writer == s.ClusterID
	switch {
	case c.Applied.Number < at.Applied.Number, c.Applied.Number == at.Applied.Number && role != ring.Restoring:
		return false, nil
	case c.From > at.Applied.Number:
		return false, wire.Errorf(wire.Conflict, "the segments after %d are missing: the import began after %d", at.Applied.Number, c.From)
	case role == ring.Demoting && !own:
		return false, errTakenOver(c.Applied.Writer)
	}
	at.Applied = c.Applied
	at.Positions = c.Positions
	at.Begun = max(at.Begun, c.Applied.Number)
	at.URL = cmp.Or(at.URL, c.URL)
	switch {
	case own && c.Applied.Takeover && role != ring.Restoring:
		s.Archive = &Archive{ID: at.Source, Seq: at.Applied.Number, Position: at.Applied.Position, Stored: at.Applied.Time} // tombstones are kept from now on
		return true, s.promote()
	case role == ring.Demoting && c.Applied.End, role == ring.Restoring && c.Serve && at.Whole():
		s.Archive = nil
		return true, s.setRole(ring.Standby, nil)
	}
	return true, nil
}

func (s *State) demote(c *StandbyChange) (bool, error) {
	switch s.Ring.Policy.Role {
	case ring.Restoring:
		return false, wire.Errorf(wire.Refused, "a restore is unfinished here: ringcore standby status says what to do")
	case ring.Demoting, ring.Standby:
		return false, nil
	}
	if s.Archive == nil {
		return false, wire.Errorf(wire.Refused, "this cluster writes no archive, so no standby could take over: start ringcore backup URL --follow first")
	}
	before := s.Standby
	s.Standby = &Standby{Source: s.Archive.ID, Applied: Segment{Writer: s.ClusterID, Time: c.Applied.Time}}
	if before != nil && before.Source == s.Archive.ID { // an End before its takeover is that of an earlier demotion
		s.Standby.URL = before.URL
		s.Standby.Applied.Number = before.Applied.Number
	}
	return true, s.setRole(ring.Demoting, nil)
}

// promote ends the role. Imports have reached only a majority of the replicas, so the slots merge each other's records.
func (s *State) promote() error {
	if s.Standby.Begun > 0 {
		s.editPolicy().Promoted = s.Epoch
	}
	s.Standby.AskedBy = 0
	s.Standby.Lossy = false
	s.Standby.SupersededBy = ""
	return s.setRole(ring.Primary, nil)
}

// importFloor caps a GC watermark: a replica refuses older records, and an import may still bring some.
func (s *State) importFloor(t uint64) uint64 {
	if s.Ring.Policy.Role == ring.Primary {
		return t
	}
	for _, skip := range s.Standby.Ledger.Copy().Skipped {
		t = min(t, skip.Position)
	}
	return min(t, s.Standby.Applied.Position)
}

// importFloorOf is the cap of importFloor for one service.
func (s *State) importFloorOf(service string) uint64 {
	if s.Ring.Policy.Role == ring.Primary || !s.WatermarksByService() {
		return s.importFloor(math.MaxUint64)
	}
	t := s.Standby.Positions.Of(service, s.Standby.Applied.Position)
	skipped := s.Standby.Ledger.Copy().Skipped
	if i := lack.Index(skipped, service); i >= 0 {
		return min(t, skipped[i].Position)
	}
	return t
}

// importsLate lists the services whose importFloorOf may be below that of the others.
func (s *State) importsLate() (services []string) {
	if s.Ring.Policy.Role == ring.Primary {
		return nil
	}
	if p := s.Standby.Positions; p != nil {
		services = slices.Collect(maps.Keys(p.Behind))
	}
	for _, skip := range s.Standby.Ledger.Copy().Skipped {
		services = append(services, skip.Service)
	}
	return services
}
