package record

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
)

// The kinds of warnings about something that has happened to a run which goes on.
const (
	DoubtfulRun = "run_doubtful"
	StraySignal = "stray_signal"
	FieldUnread = "field_unread"

	// Package typed has these too.
	DoubtfulType = "doubtful_type"
)

// TimerSlack is how late the timer may be that repeats a warning.
const TimerSlack = 15 * time.Second

// Warn shows a warning until it is due again.
func (st *Store) Warn(kind string, again time.Duration, text string) {
	text = fmt.Sprintf("a run of %s %s", st.header.Workflow, text)
	st.tx.Warn(ringcore.Warning{Kind: kind, Subject: st.header.Workflow, Text: text, Lasts: again + TimerSlack})
}

// Notice warns of an event. subject tells it from others of its kind in the same workflow.
func (st *Store) Notice(kind, subject, format string, args ...any) {
	name := st.header.Workflow
	st.tx.Warn(ringcore.Warning{Kind: kind, Subject: name + " " + subject, Text: "a run of " + name + " " + fmt.Sprintf(format, args...)})
}
