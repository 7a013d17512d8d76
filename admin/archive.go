package admin

import (
	"fmt"
	"time"
)

// The lags beyond which a cluster is degraded, as in the alerts. At rest an archive gets a segment only every 30 s.
const (
	archiveLateAfter = time.Minute
	standbyLateAfter = 90 * time.Second
)

// ArchiverFailure is what an archiver that stores nothing has last told the cluster.
type ArchiverFailure struct {
	Error   string    `json:"error"`
	Since   time.Time `json:"since"`   // its first failure in a row
	Seconds float64   `json:"seconds"` // from then to its last
}

// Late reports whether the archive lacks more than a working archiver would leave out.
func (a *ArchiveLag) Late() bool { return a.Lag > archiveLateAfter.Seconds()+2*a.Every }

// Late reports whether the cluster is a standby that lacks more than a working importer would leave out.
func (v *StandbyView) Late() bool { return v.Lag > standbyLateAfter.Seconds() && !v.Applied.End }

// archiveCauses say why a disaster would lose more than it should.
func (s *StatusView) archiveCauses() (causes []Cause) {
	add := func(format string, args ...any) {
		causes = append(causes, Cause{Kind: "archive", Severity: Degraded, About: fmt.Sprintf(format, args...)})
	}
	var archive *ArchiveLag
	if s.Standby != nil {
		archive = s.Standby.Archive
		holder := "archive"
		if archive == nil {
			holder = "standby"
		}
		for _, l := range s.Standby.Lacks {
			add("the %s lacks %s", holder, l)
		}
	}
	switch failure := s.Archiver; {
	case s.Standby != nil && s.Standby.Late():
		add("the standby is %s behind its primary", wholeSeconds(s.Standby.Lag))
	case archive == nil && failure != nil && failure.Seconds > archiveLateAfter.Seconds():
		add("the archiver has failed for %s, and has stored nothing", wholeSeconds(failure.Seconds))
	case archive == nil:
	case archive.Late():
		add("the archive is %s behind", wholeSeconds(archive.Lag))
	case archive.Failing != "":
		add("the archiver cannot %s", archive.Failing)
	}
	if archive != nil && archive.Unrestorable != "" {
		add("the archive cannot be restored: %s", archive.Unrestorable)
	}
	return causes
}

func wholeSeconds(s float64) time.Duration { return seconds(s).Round(time.Second) }
