package archive

import "time"

// effort says how much the audits and retention may ask of the store, which bills each request.
type effort struct {
	auditEvery  time.Duration
	surveyEvery time.Duration // at least; see surveyPause
	pruneEvery  time.Duration // at most; a short Keep shortens it
	scrubFiles  int           // that one audit reads back
}

var (
	fullEffort = effort{auditEvery: Heartbeat, pruneEvery: time.Hour, scrubFiles: 128}
	idleEffort = effort{auditEvery: 10 * time.Minute, surveyEvery: 6 * time.Hour, pruneEvery: 6 * time.Hour, scrubFiles: 4}
)

// idleAfter is how long the full effort lasts after a start, a change, a base or a failed job.
const idleAfter = 5 * time.Minute

func (u *upkeep) effort() effort {
	if time.Since(u.activeAt) < idleAfter {
		return fullEffort
	}
	return idleEffort
}

// noteActivity returns to the full effort, and brings forward the jobs that were put off.
func (u *upkeep) noteActivity() {
	u.activeAt = time.Now()
	u.auditAt = noLaterThan(u.auditAt, u.activeAt.Add(fullEffort.auditEvery))
	u.pruneAt = noLaterThan(u.pruneAt, u.activeAt.Add(fullEffort.pruneEvery))
}

func noLaterThan(t, limit time.Time) time.Time {
	if t.After(limit) {
		return limit
	}
	return t
}
