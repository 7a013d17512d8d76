package main

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"time"
)

// report is the result of a run.
type report struct {
	Date    time.Time `json:"date"`
	Machine string    `json:"machine"`
	Seconds float64   `json:"seconds"` // of a trial
	Rounds  int       `json:"rounds"`
	Lines   []line    `json:"lines"`
	Remarks []string  `json:"remarks"`

	row string // the one being measured
}

// line compares two series of measurements, pair by pair.
type line struct {
	Row       string    `json:"row"`
	What      string    `json:"what"`
	Ours      []float64 `json:"ringcore"`
	Reference []float64 `json:"reference"`
	goal
}

// goal bounds a ratio. A line with the zero goal is for information.
type goal struct {
	Least float64 `json:"at_least,omitempty"`
	Most  float64 `json:"at_most,omitempty"`
}

func (g goal) judge(ratio float64) (bound, verdict string) {
	var met bool
	switch {
	case g.Least > 0:
		bound, met = fmt.Sprint("≥ ", g.Least), ratio >= g.Least
	case g.Most > 0:
		bound, met = fmt.Sprint("≤ ", g.Most), ratio <= g.Most
	default:
		return "", ""
	}
	if met {
		return bound, "yes"
	}
	return bound, "**no**"
}

func (l line) String() string {
	var ratios []float64
	for i := range l.Ours {
		ratios = append(ratios, l.Ours[i]/l.Reference[i])
	}
	spread := ""
	if len(ratios) > 1 {
		spread = fmt.Sprintf("%.2f-%.2f", slices.Min(ratios), slices.Max(ratios))
	}
	bound, verdict := l.judge(median(ratios))
	return fmt.Sprintf("| %s | %s | %s | %s | %.2f | %s | %s | %s |",
		l.Row, l.What, figure(median(l.Ours)), figure(median(l.Reference)), median(ratios), spread, bound, verdict)
}

// figure formats at least three digits, with thousands separators.
func figure(v float64) string {
	if n := int(math.Round(v)); n >= 1000 {
		return fmt.Sprintf("%s,%03d", figure(float64(n/1000)), n%1000)
	}
	return fmt.Sprintf("%.3g", v)
}

func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// compare adds a line for one figure of two sides' trials.
func (r *report) compare(what string, g goal, of func(sample) float64, ours, reference samples) {
	r.add(line{r.row, what, ours.each(of), reference.each(of), g})
}

// single adds a line for figures that were measured once.
func (r *report) single(what string, g goal, ours, reference float64) {
	r.add(line{r.row, what, []float64{ours}, []float64{reference}, g})
}

func (r *report) add(l line) {
	r.Lines = append(r.Lines, l)
	note("%s", l)
}

// remark adds a sentence below the table, once.
func (r *report) remark(format string, args ...any) {
	if s := r.row + ": " + fmt.Sprintf(format, args...); !slices.Contains(r.Remarks, s) {
		r.Remarks = append(r.Remarks, s)
		note("%s", s)
	}
}

// note prints progress.
func note(format string, args ...any) {
	fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// write prints the table as Markdown, and writes JSON if a file is named.
func (r *report) write(file string) error {
	fmt.Printf("\n%s, %s. Load and servers share the processors.\n", r.Date.Format("2 January 2006"), r.Machine)
	fmt.Printf("A ratio with a range is the median of %d pairs of trials. CPU is that of all servers.\n\n", r.Rounds)
	fmt.Println("| row | comparison | Ringcore | reference | ratio | range | goal | met |\n|---|---|--:|--:|--:|--:|--:|---|")
	for _, l := range r.Lines {
		fmt.Println(l)
	}
	fmt.Println()
	for _, s := range r.Remarks {
		fmt.Printf("- %s.\n", s)
	}
	if file == "" {
		return nil
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(b, '\n'), 0o644)
}
