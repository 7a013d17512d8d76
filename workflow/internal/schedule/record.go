package schedule

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/calendar"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file has the stored record of a schedule, and joins it with the history that a node remembers.

var records = typed.Map[Record]{Name: "workflow.schedules"}

// Record is the state of a schedule from its first due time or backup on. Times count microseconds since 1970.
type Record struct {
	Cron     string `json:"cron"` // in force, like Zone
	Zone     string `json:"zone"`
	Through  int64  `json:"through"`           // all due times up to this one have been taken up
	Deciding int64  `json:"deciding,omitzero"` // the due time that waits for onWasOpen
	Last     int64  `json:"last,omitzero"`     // the due time of the last start

	DueZone string `json:"due_zone,omitempty"` // the Zone at the latest due time that was taken up

	// A change is judged by these two.
	Past    []storedChange `json:"past,omitempty"`   // the latest calendars that have been in force; empty until one is replaced
	Dropped int64          `json:"dropped,omitzero"` // the latest due time that a change has moved into the past

	// A copy during a pause stores these two.
	Changes   []storedChange `json:"changes,omitempty"`  // those after Through, the oldest first
	Tentative bool           `json:"tentative,omitzero"` // Through is from one node's history, and another's may begin earlier

	// As in workflow.ScheduleStatus.
	Started    int    `json:"started,omitzero"`
	Skipped    int    `json:"skipped,omitzero"`
	Missed     int    `json:"missed,omitzero"`
	Refused    int    `json:"refused,omitzero"`
	LastSkip   int64  `json:"last_skip,omitzero"`
	SkipReason string `json:"skip_reason,omitempty"`

	// Release 5 keeps these as they are.
	Recent      []Entry `json:"recent,omitempty"`      // the oldest first
	Began       int64   `json:"began,omitzero"`        // the first Through
	Completed   int64   `json:"completed,omitzero"`    // the latest due time whose run has completed
	LastSuccess int64   `json:"last_success,omitzero"` // when that run has ended
	Asked       int64   `json:"asked,omitzero"`        // the due time whose key is to answer for Deciding
	Triggered   int64   `json:"triggered,omitzero"`    // Deciding, if an operator has asked for that
}

// storedChange is a Cron and Zone on which all members have agreed.
type storedChange struct {
	Cron string `json:"cron"`
	Zone string `json:"zone"`
	From int64  `json:"from"`
}

// maxStoredChanges bounds a record. Beyond it the oldest changes are dropped, which can only alter the count of missed times.
const maxStoredChanges = 16

func (r *Record) equals(other *Record) bool { return reflect.DeepEqual(r, other) }

// clone returns a record whose changes leave r as it is.
func (r *Record) clone() Record {
	c := *r
	c.Recent = slices.Clone(r.Recent)
	return c
}

// read reports false if the schedule has no record, or tx has failed.
func read(tx *ringcore.Tx, name string) (r Record, found bool) {
	r, found, _ = records.Get(tx, name)
	r.adoptOldFields()
	return r, found
}

// loadNow is load for a call that brings no history.
func (d *Schedule) loadNow(tx *ringcore.Tx) (r Record, stored bool) {
	return d.load(tx, typed.AlarmHistory{Version: d.version(), Since: tx.Now()})
}

// load returns the schedule's record, or a new one that begins with its history.
func (d *Schedule) load(tx *ringcore.Tx, h typed.AlarmHistory) (r Record, stored bool) {
	if len(h.Earlier) > 0 {
		h = h.Earlier[0]
	}
	r, stored = read(tx, d.Name)
	knowsMore := r.Tentative && h.Since.UnixMicro() < r.Through
	if stored && !knowsMore {
		return r, true
	}
	r.Through = h.Since.UnixMicro()
	r.Began = r.Through
	r.Changes = nil
	r.Tentative = false
	r.Cron, r.Zone = parseVersion(h.Version)
	return r, false
}

// storeHistory is the alarm's command during a pause. It takes no due time up.
func (d *Schedule) storeHistory(tx *ringcore.Tx, h typed.AlarmHistory) error {
	if !h.Copied { // the caller has another release, and no history that all members have had
		return nil
	}
	before, stored := d.load(tx, h)
	r := before
	r.Tentative = r.Tentative || !stored
	var agreed calendar.Timetable
	for _, change := range d.timetableOf(tx, &r, h).Changes() {
		agreed = append(agreed, change.Era)
	}
	r.Changes = storeChanges(agreed)
	if stored && r.equals(&before) {
		return tx.Err()
	}
	return records.Put(tx, d.Name, r)
}

func storeChanges(times calendar.Timetable) (stored []storedChange) {
	for _, c := range times[max(len(times)-maxStoredChanges, 0):] {
		stored = append(stored, storedChange{Cron: c.Cron, Zone: c.Zone.String(), From: c.From.UnixMicro()})
	}
	return stored
}

// parseChanges leaves out what this release cannot read.
func parseChanges(stored []storedChange) (times calendar.Timetable) {
	for _, change := range stored {
		if c, err := calendar.Parse(change.Cron, change.Zone); err == nil {
			times = append(times, calendar.Era{Calendar: c, From: time.UnixMicro(change.From)})
		}
	}
	return times
}

// adopt puts the calendar of Through in force. If no due time is left until now, it moves Through past all changes.
func (r *Record) adopt(times calendar.Timetable, now time.Time, caughtUp bool) {
	r.follow(times.At(record.TimeOf(r.Through)))
	latest := times[len(times)-1]
	changes := times.Changes()
	changedSince := len(changes) > 0 && changes[len(changes)-1].From.UnixMicro() > r.Through // also there and back
	if caughtUp && (changedSince || !r.follows(latest.Calendar)) {
		r.Through = max(r.Through, now.UnixMicro())
		r.follow(latest.Calendar)
	}
}

// withPast returns times, preceded by the calendars that were in force before the record's.
func (r *Record) withPast(times calendar.Timetable) calendar.Timetable {
	past := parseChanges(r.Past)
	if len(past) == 0 {
		return times
	}
	return append(past, times[1:]...)
}

// setPast keeps the latest calendars of all that have come into force. One alone needs no record.
func (r *Record) setPast(all calendar.Timetable) {
	past := calendar.Timetable{all[0]}
	for _, change := range all.Changes() {
		if change.From.UnixMicro() <= r.Through {
			past = append(past, change.Era)
		}
	}
	if len(past) > 1 {
		r.Past = storeChanges(past)
	}
}

// advanced follows a rise of Through.
func (r *Record) advanced() {
	r.Tentative = false
	for len(r.Changes) > 0 && r.Changes[0].From <= r.Through {
		r.Changes = r.Changes[1:]
	}
}

// version returns the version of the schedule's alarm, which changes with its calendar.
func (d *Schedule) version() string { return d.Calendar.Cron + " " + d.Calendar.Zone.String() }

func parseVersion(version string) (cron, zone string) {
	i := strings.LastIndex(version, " ")
	return version[:max(i, 0)], version[i+1:]
}

// agreed reports whether all members declare this release's times.
func (d *Schedule) agreed(tx *ringcore.Tx) bool { return tx.Capability(d.timesCapability()) > 0 }

// timetableOf returns the record's calendar, and those on which the members have agreed since. The record lacks those if
// the service was paused, or the schedule has never been due.
func (d *Schedule) timetableOf(tx *ringcore.Tx, r *Record, h typed.AlarmHistory) calendar.Timetable {
	times := calendar.Timetable{{Calendar: d.calendarOf(r)}}
	times = append(times, parseChanges(r.Changes)...)
	known := max(r.Through, times[len(times)-1].From.UnixMicro())
	for _, earlier := range h.Earlier {
		if earlier.Agreed.UnixMicro() <= known {
			continue
		}
		if c, err := calendar.Parse(parseVersion(earlier.Version)); err == nil {
			times = append(times, calendar.Era{Calendar: c, From: earlier.Agreed})
		}
	}
	switch {
	case !h.Agreed.IsZero() && h.Agreed.Before(tx.Now()) && (d.agreed(tx) || h.Agreed.UnixMicro() > known):
		return append(times, calendar.Era{Calendar: d.Calendar, From: h.Agreed})
	case d.agreed(tx):
		return append(times, calendar.Era{Calendar: d.Calendar, From: tx.Now()})
	}
	return times
}

func (r *Record) follows(c calendar.Calendar) bool {
	return r.Cron == c.Cron && r.Zone == c.Zone.String()
}

func (r *Record) follow(c calendar.Calendar) {
	r.Cron = c.Cron
	r.Zone = c.Zone.String()
}

// calendarOf returns the calendar in force, or this release's if it cannot read that.
func (d *Schedule) calendarOf(r *Record) calendar.Calendar {
	if !r.follows(d.Calendar) {
		if stored, err := calendar.Parse(r.Cron, r.Zone); err == nil {
			return stored
		}
	}
	return d.Calendar
}
