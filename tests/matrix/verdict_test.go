package matrix

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A verdict is a complaint, and what is to be made of it. It is a new fault if it has neither a guarantee nor a known fault.
type verdict struct {
	workload string
	complaint
	guarantee  string // whose conditions excuse it
	knownFault string // the title in known-faults.txt
}

func (v verdict) isNew() bool { return v.guarantee == "" && v.knownFault == "" }

func (v verdict) String() string { return fmt.Sprintf("%s: %s: %s", v.workload, v.symptom, v.text) }

func (tr *trial) weigh(workload string, c complaint) verdict {
	v := verdict{workload: workload, complaint: c}
	for _, e := range excuses {
		if slices.Contains(e.workloads, workload) && slices.Contains(e.symptoms, c.symptom) && e.applies(tr, c) {
			v.guarantee = e.guarantee
			return v
		}
	}
	faults, err := knownFaults()
	tr.c.Must(err)
	for _, f := range faults {
		if f.covers(tr.cell, v) {
			v.knownFault = f.title
			break
		}
	}
	return v
}

// resultPrefix begins the lines from which the summary of a soak is made.
const resultPrefix = "RESULT "

// report logs what a trial has shown, and fails the test for each new fault.
func (tr *trial) report() {
	t := tr.t
	switch {
	case tr.impossible:
		t.Log(resultPrefix + "cut short: an earlier row has taken away what a later one needs")
	case tr.losesData:
		t.Log(resultPrefix + "cut short by guarantees 6 and 7: a row would destroy the last copy of a write")
	}
	for _, v := range tr.verdicts {
		switch {
		case v.guarantee != "":
			t.Logf("%sexcused by guarantee %s: %s: %s\t%s", resultPrefix, v.guarantee, v.workload, v.symptom, v.text)
		case v.knownFault != "":
			t.Logf("%sknown fault: %s\t%s", resultPrefix, v.knownFault, v)
		default:
			t.Errorf("%sNEW FAULT: %s: %s\t%s", resultPrefix, v.workload, v.symptom, v.text)
		}
	}
}

//go:embed known-faults.txt
var knownFaultsText string

// A knownFault is an entry of known-faults.txt, which describes the fields.
type knownFault struct {
	title     string
	workloads []string
	symptoms  []string
	cells     *regexp.Regexp
	says      string // a part of the complaint
	example   string
}

func (f knownFault) covers(c cell, v verdict) bool {
	isOfItsKind := slices.Contains(f.workloads, v.workload) && slices.Contains(f.symptoms, string(v.symptom))
	return isOfItsKind && strings.Contains(v.text, f.says) && f.cells.MatchString(c.String())
}

var knownFaults = sync.OnceValues(func() ([]knownFault, error) { return parseKnownFaults(knownFaultsText) })

func parseKnownFaults(text string) (faults []knownFault, err error) {
	for line := range strings.Lines(text) {
		content := strings.TrimSpace(line)
		if content == "" || strings.HasPrefix(content, "#") {
			continue
		}
		if !strings.HasPrefix(line, " ") || len(faults) == 0 {
			faults = append(faults, knownFault{title: content})
			continue
		}
		f := &faults[len(faults)-1]
		switch field, value, _ := strings.Cut(content, ": "); field {
		case "workloads":
			f.workloads = strings.Split(value, ", ")
		case "symptoms":
			f.symptoms = strings.Split(value, ", ")
		case "says":
			f.says = value
		case "example":
			f.example = value
		case "cells":
			f.cells, err = regexp.Compile(value)
		default:
			err = fmt.Errorf("%q is no field", field)
		}
		if err != nil {
			return nil, fmt.Errorf("known-faults.txt: %s: %w", f.title, err)
		}
	}
	if i := slices.IndexFunc(faults, func(f knownFault) bool { return f.cells == nil }); i >= 0 {
		return nil, fmt.Errorf("known-faults.txt: %s: it names no cells", faults[i].title)
	}
	return faults, nil
}
