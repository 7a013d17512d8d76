// Package check finds what a release of a service could not read of what a cluster has stored.
//
// It runs in that release's command line, on the records of a backup, which it does not keep. So the cluster needs
// nothing of the release, and is not written to. host.Inspect takes the records apart, and gives them to a [Checker].
package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes"
)

// Limits of a report.
const (
	maxNamed     = 100
	maxUnchecked = 100
)

// Report is the result of a check.
type Report struct {
	Service   string           `json:"service"`
	Records   int64            `json:"records"`
	Entries   int64            `json:"entries"`             // of maps
	Calls     int64            `json:"calls"`               // pending and parked
	Keys      int64            `json:"keys"`                // that the service's own checks have looked at
	Failures  int64            `json:"unreadable"`          // includes Misfits, since scripts take this field for the verdict
	Misfits   int64            `json:"misfits"`             // runs of workflows that would be held
	Problems  []Problem        `json:"problems,omitempty"`  // the first failures
	Unchecked map[string]int64 `json:"unchecked,omitempty"` // values of no declared type, by "records" or "map NAME"
	Warnings  []Warning        `json:"warnings,omitempty"`
	Functions []FunctionUse    `json:"functions,omitempty"` // of workflows; empty if the service has no run
}

// Unreadable counts the failures that are no misfits.
func (r *Report) Unreadable() int64 { return r.Failures - r.Misfits }

// FunctionUse counts the runs that would go on with one function of a workflow.
type FunctionUse struct {
	txstate.Function
	Open   int64 `json:"open"`
	Failed int64 `json:"failed"` // out of tries, and resumable; only counted if the workflow has earlier functions
}

// OfWorkflowsWithEarlier returns the Functions of the workflows that have more than one.
func (r *Report) OfWorkflowsWithEarlier() []FunctionUse {
	return slices.DeleteFunc(slices.Clone(r.Functions), func(use FunctionUse) bool {
		return !slices.ContainsFunc(r.Functions, func(f FunctionUse) bool { return f.Workflow == use.Workflow && f.Earlier > 0 })
	})
}

// countRun adds what the check of a key has said about its run.
func (r *Report) countRun(run *txstate.RunCheck) {
	if run.Misfits {
		r.Misfits++
	}
	if r.Functions == nil {
		for _, f := range run.Functions {
			r.Functions = append(r.Functions, FunctionUse{Function: f})
		}
		slices.SortFunc(r.Functions, func(a, b FunctionUse) int {
			return cmp.Or(cmp.Compare(a.Workflow, b.Workflow), cmp.Compare(a.Earlier, b.Earlier))
		})
	}
	i := slices.IndexFunc(r.Functions, func(use FunctionUse) bool { return use.Function == run.Function })
	switch {
	case i < 0:
	case run.Failed:
		r.Functions[i].Failed++
	default:
		r.Functions[i].Open++
	}
}

// Clone returns a copy that later checks leave as it is.
func (r *Report) Clone() Report {
	c := *r
	c.Unchecked = maps.Clone(r.Unchecked)
	c.Warnings = slices.Clone(r.Warnings)
	c.Functions = slices.Clone(r.Functions)
	return c
}

// Warning is something that the release reads without an error, but perhaps not as it was meant.
type Warning struct {
	Text  string `json:"text"`
	Count int64  `json:"count,omitempty"` // of the values concerned
	Key   string `json:"key,omitempty"`   // of the first

	subject string // warnings of one subject count as one
}

// Problem is something that the release could not read, change or replay.
type Problem struct {
	Key   string `json:"key"`
	What  string `json:"what"`
	Error string `json:"error"`
}

// Checker checks the parts of one service, one at a time.
type Checker struct {
	Service string
	Schema  schema.Schema
	Report  Report
	Hung    bool // the author's code has not returned, and no more of it is called

	// DropsUnknownFields says that the service has unknown-fields=warn, so that a loss fails no write.
	DropsUnknownFields bool

	// Census has it read no value, and only count as Unchecked those that a migration cannot vouch for.
	Census bool

	raised []Warning // by the read that is under way, whose goroutine owns them until it returns
}

// New returns the Checker of a release.
func New(service string, s schema.Schema) *Checker {
	c := &Checker{Service: service, Schema: s, Report: Report{Service: service}}
	for _, text := range s.Doubts {
		c.Report.Warnings = append(c.Report.Warnings, Warning{Text: text})
	}
	return c
}

// Warn takes a warning about the value or key that is being read.
func (c *Checker) Warn(subject, text string) {
	known := slices.ContainsFunc(c.raised, func(w Warning) bool { return w.subject == subject })
	if !known && len(c.raised) < maxNamed {
		c.raised = append(c.raised, Warning{Text: fmt.Sprintf("%.1000s", text), subject: subject})
	}
}

func (c *Checker) warnOf(where string, texts []string) {
	for _, text := range texts {
		c.Warn(where+text, where+": "+text)
	}
}

// reportRaised adds the warnings about a key to the report.
func (c *Checker) reportRaised(key []byte) {
	for _, w := range c.raised {
		i := slices.IndexFunc(c.Report.Warnings, func(have Warning) bool { return have.subject == w.subject })
		switch {
		case i >= 0:
			c.Report.Warnings[i].Count++
		case len(c.Report.Warnings) < maxNamed:
			c.Report.Warnings = append(c.Report.Warnings, Warning{Text: w.Text, Count: 1, Key: string(key), subject: w.subject})
		}
	}
	c.raised = nil
}

// Record checks a key's state.
func (c *Checker) Record(key, value []byte) {
	if c.Census {
		c.count("records", nil, value)
		return
	}
	if c.Schema.State == nil {
		c.skip("records")
		return
	}
	c.Report.Records++
	c.try(key, "state", func() error {
		c.warnOf("state", c.Schema.Unread(nil, value))
		if err := c.Schema.State(key, value); err != nil {
			return err
		}
		return c.judgeLoss("state", c.Schema.Loss(nil, value))
	})
}

// Entry checks an entry of a key's map.
func (c *Checker) Entry(key []byte, mapName string, entry, value []byte) {
	if c.Census {
		c.count("map "+mapName, &mapName, value)
		return
	}
	if read := c.Schema.Maps[mapName]; read != nil {
		c.Report.Entries++
		c.try(key, fmt.Sprintf("map %s, entry %.100q", mapName, entry), func() error {
			c.warnOf("map "+mapName, c.Schema.Unread(&mapName, value))
			if err := read(value); err != nil {
				return err
			}
			return c.judgeLoss("map "+mapName, c.Schema.Loss(&mapName, value))
		})
	} else if !c.answeredFor(mapName) {
		c.skip("map " + mapName)
	}
}

// judgeLoss treats a loss as a write would: it returns it, or only warns.
func (c *Checker) judgeLoss(where string, loss error) error {
	if loss == nil || !c.DropsUnknownFields {
		return loss
	}
	c.warnOf(where, []string{loss.Error()})
	return nil
}

func (c *Checker) count(what string, mapName *string, value []byte) {
	if !c.Schema.Declared(mapName, value) {
		c.skip(what)
	}
}

// answeredFor reports whether a map is the toolkit's own, or left to a check of the service.
func (c *Checker) answeredFor(mapName string) bool {
	for name := range c.Schema.Checks {
		if strings.HasPrefix(mapName+".", name+".") {
			return true
		}
	}
	return strings.HasPrefix(mapName, "\x00")
}

// Key runs the service's own check of a map on the key of tx.
func (c *Checker) Key(mapName string, tx *vnodes.Tx) {
	c.Report.Keys++
	c.try(tx.Key(), mapName, func() error {
		err := c.Schema.Checks[mapName](tx)
		return cmp.Or(tx.Err(), err)
	})
	if !c.Hung { // else the check may still write
		c.Report.countRun(txstate.Of(tx).RunCheck)
	}
}

// Call checks a deferred call, which what names for people.
func (c *Checker) Call(key []byte, what string, isTask bool, body []byte) {
	c.Report.Calls++
	c.try(key, what, func() error {
		c.warnOf("pending calls", c.Schema.UnreadArgs(isTask, body))
		return c.Schema.Call(isTask, body)
	})
}

func (c *Checker) skip(what string) {
	if c.Report.Unchecked == nil {
		c.Report.Unchecked = make(map[string]int64)
	}
	if len(c.Report.Unchecked) >= maxUnchecked && c.Report.Unchecked[what] == 0 {
		what = "further maps"
	}
	c.Report.Unchecked[what]++
}

func (c *Checker) try(key []byte, what string, read func() error) {
	if c.Hung || c.Census {
		return
	}
	err := c.contain(read)
	if !c.Hung {
		c.reportRaised(key)
	}
	if err == nil {
		return
	}
	c.Report.Failures++
	if len(c.Report.Problems) < maxNamed || c.Hung {
		c.Report.Problems = append(c.Report.Problems, Problem{Key: string(key), What: what, Error: fmt.Sprintf("%.1000s", err)})
	}
}

// patience is how long the author's code may take for one value or key.
const patience = 10 * time.Second

// contain calls the author's code. If that hangs, its goroutine is left to the end of the process.
func (c *Checker) contain(read func() error) error {
	outcome := make(chan error, 1)
	go func() {
		defer func() {
			if why := recover(); why != nil {
				outcome <- fmt.Errorf("panic: %v", why)
			}
		}()
		outcome <- read()
	}()
	select {
	case err := <-outcome:
		return err
	case <-time.After(patience):
		c.Hung = true
		return fmt.Errorf("reading it has not ended in %v, so the check stops here", patience)
	}
}
