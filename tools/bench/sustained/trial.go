//go:build linux && (amd64 || arm64)

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"
)

// report is what the trials share.
type report struct {
	reference, judged build   // the first and the last Ringcore binary
	referenceRate     float64 // in the current row
	missed            bool
}

// trial is one row for one build.
type trial struct {
	row    row
	build  build
	report *report
	undo   []func() error
}

// records is how many records make up the row's data.
func (t *trial) records() int {
	const overhead = 50 // key and headers
	return scaled(t.row.gigabytes*1e9) / (*valueSize + overhead)
}

func (t *trial) onCleanUp(f func() error) { t.undo = append(t.undo, f) }

// cleanUp ends the trial's processes, and removes its devices and cgroups.
func (t *trial) cleanUp() (err error) {
	for _, f := range slices.Backward(t.undo) {
		err = errors.Join(err, f())
	}
	t.undo = nil
	return err
}

func (t *trial) printf(format string, args ...any) {
	fmt.Printf("%-10s %-8s %s\n", t.row.name, t.build.name, fmt.Sprintf(format, args...))
}

// goal reports it if the judged build has missed a goal.
func (t *trial) goal(met bool, format string, args ...any) {
	if !met && t.build == t.report.judged {
		t.report.missed = true
		t.printf("MISSED: "+format, args...)
	}
}

func progress(format string, args ...any) {
	if *logs != "" {
		fmt.Fprintln(os.Stderr, " ", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
	}
}

func execute(ctx context.Context, program string, args ...string) error {
	if said, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, args[0], err, said)
	}
	return nil
}

// patience limits each wait for a server.
func patience() time.Duration { return time.Hour / time.Duration(*scale) }

func eventually(ctx context.Context, what string, try func() error) error {
	for began := time.Now(); ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
		err := try()
		if err == nil || errors.Is(err, errEnded) {
			return err
		}
		if time.Since(began) > patience() {
			return fmt.Errorf("waited %s for %s: %w", patience(), what, err)
		}
	}
	return ctx.Err()
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
