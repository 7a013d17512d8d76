package view

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// failureKept is how long a node remembers an archiver's failure. Kubernetes restarts one after up to five minutes.
const failureKept = 6 * time.Minute

// archiverFailure is what an archiver has told this node. It is not committed: a mistyped command must leave no trace.
type archiverFailure struct {
	mu          sync.Mutex // held to read or set the fields
	text        string
	first, last time.Time
}

// ArchiverFailed notes why an archiver stores nothing.
func (v *View) ArchiverFailed(why string) error {
	c, err := v.node.Cluster()
	if err != nil {
		return err
	}
	c.archiver.note(why, c.Archived().Stored, c.Clocks.Now())
	return nil
}

// note records a failure. stored is when the archive last grew: a failure after that begins a new series.
func (f *archiverFailure) note(why string, stored, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.last) > failureKept || stored.After(f.last) || f.text == "" {
		f.first = now
	}
	f.text = rounds.OneLine(why, 400)
	f.last = now
}

// archiverFailure returns nil unless an archiver has told this node of a failure lately, and none has worked since.
func (c *Cluster) archiverFailure() *admin.ArchiverFailure {
	return c.archiver.current(c.Archived().Stored, c.Clocks.Now())
}

// current returns the series of failures, or nil if it has ended.
func (f *archiverFailure) current(stored, now time.Time) *admin.ArchiverFailure {
	f.mu.Lock()
	defer f.mu.Unlock()
	if stored.After(f.last) {
		f.text = ""
	}
	if f.text == "" || now.Sub(f.last) > failureKept {
		return nil
	}
	return &admin.ArchiverFailure{Error: f.text, Since: f.first.UTC(), Seconds: f.last.Sub(f.first).Seconds()}
}

// archiveLag returns nil if the cluster has no archive.
func (c *Cluster) archiveLag(now time.Time) *admin.ArchiveLag {
	a := c.Archived()
	if a.ID == "" {
		return nil
	}
	id, lapsed := a.Lapsed()
	trouble := rounds.ParseTrouble(a.Failing)
	lag := &admin.ArchiveLag{
		ID: id, Stored: a.Stored.UTC(), Lag: max(now.Sub(a.Stored).Seconds(), 0), Segment: a.Seq, Lapsed: lapsed,
		Failing: trouble.Failing, Unrestorable: trouble.Unrestorable, Gap: trouble.Gap,
	}
	if f := c.Vnodes.Archived(); f.Archive == id {
		lag.Every = f.Every.Seconds()
	}
	if failure := c.archiverFailure(); failure != nil {
		lag.Error = failure.Error
	}
	return lag
}

// archiverAdvice says why nothing reaches the archive, which may be nil.
func archiverAdvice(a *admin.ArchiveLag) string {
	if a != nil && a.Error != "" {
		return "the archiver has failed: " + a.Error
	}
	return "see that the archiver runs"
}

// archiveAdvice says what the operator must do about the archive, which may be nil.
func archiveAdvice(a *admin.ArchiveLag) string {
	switch {
	case a == nil:
		return ""
	case a.Late() || a.Lag > LagLimit.Seconds():
		return "the archive is far behind, and a disaster would lose all writes that are not archived yet: " + archiverAdvice(a) + "; " +
			"if archiving has ended for good, run ringcore backup " + a.ID + " --end"
	case a.Failing != "":
		return "the archiver cannot " + a.Failing + "; it keeps trying, and ringcore restore URL --list shows what can be restored"
	case a.Unrestorable != "":
		return "the newest state cannot be restored until the archiver has stored a base (full copy): keep it running"
	}
	return ""
}

// archiveReport is a node's part of what status says of the archive. Nodes know more than is committed.
type archiveReport struct {
	Archive  *admin.ArchiveLag      `json:"archive,omitempty"`
	Archiver *admin.ArchiverFailure `json:"archiver,omitempty"`
	Lacks    []admin.LackingService `json:"archive_lacks,omitempty"`
}

func (c *Cluster) ownArchive() archiveReport {
	return archiveReport{Archive: c.archiveLag(c.Clocks.Now()), Archiver: c.archiverFailure(), Lacks: c.archiveLacks()}
}

// addArchive completes s with what the nodes know of the archive: one that has just started has seen no round.
func addArchive(s *admin.StatusView, nodes map[ring.NodeID]nodeStatus) {
	for _, n := range nodes {
		if n.Archiver != nil && (s.Archiver == nil || n.Archiver.Since.Before(s.Archiver.Since)) {
			s.Archiver = n.Archiver
		}
		if s.Standby == nil || s.Standby.Archive == nil || n.Archive == nil {
			continue
		}
		if own := s.Standby.Archive; n.Archive.ID == own.ID && n.Archive.Stored.After(own.Stored) {
			own.Stored = n.Archive.Stored
			own.Lag = min(own.Lag, n.Archive.Lag)
			own.Every = n.Archive.Every
			s.Standby.Lacks = n.Lacks
		}
	}
	if s.Standby != nil && s.Standby.Archive != nil {
		if s.Archiver != nil {
			s.Standby.Archive.Error = s.Archiver.Error
		}
		s.Standby.Advice = advice(s.Standby)
	}
	if s.Archiver != nil {
		s.Warn(warningOf("archive", wholeCluster, "an archiver has failed: "+s.Archiver.Error))
	}
	if s.Standby != nil && s.Standby.Archive != nil && s.Standby.Archive.Gap != "" {
		s.Warn(warningOf("archive", wholeCluster, "the archive has a gap: "+s.Standby.Archive.Gap))
	}
}

// archiveMetrics describe an archiver's failure and the archive. Either may be nil.
func archiveMetrics(failure *admin.ArchiverFailure, a *admin.ArchiveLag) []admin.Metric {
	const expectedHelp = "1 if the cluster has an archive, or an archiver is trying to begin one."
	if a == nil && failure != nil {
		a = &admin.ArchiveLag{Lag: failure.Seconds, Failing: failure.Error, Unrestorable: failure.Error}
	}
	if a == nil {
		return []admin.Metric{gauge("archive_expected", expectedHelp, 0)}
	}
	oneIf := func(text string) float64 { return float64(min(len(text), 1)) }
	return []admin.Metric{
		gauge("archive_expected", expectedHelp, 1),
		gauge("archive_lag_seconds", "Age of the newest point in the archive: the writes that a disaster would lose.", a.Lag),
		gauge("archive_failing", "1 while the archiver cannot begin the archive, store a base, check its files or delete expired ones.", oneIf(a.Failing)),
		gauge("archive_unrestorable", "1 while the archive's newest state cannot be restored: it has no base yet, or has lost a file.", oneIf(a.Unrestorable)),
		gauge("archive_gap", "1 while the archive lacks earlier moments: files are lost, or the archiver was away within the last hour.", oneIf(a.Gap)),
	}
}

// Archived returns how far the cluster's archive has come. Its ID is empty if there is none.
func (c *Cluster) Archived() (a metadata.Archive) {
	if committed := c.Meta.State().Archive; committed != nil {
		a = *committed
	}
	a.Stored = c.notAhead(a.Stored)
	if f := c.Vnodes.Archived(); f.Archive == a.ID && c.notAhead(f.Stored).After(a.Stored) {
		a.Seq = f.Seq
		a.Stored = c.notAhead(f.Stored)
	}
	return a
}
