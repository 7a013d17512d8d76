package base

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/internal/auth"
)

// The exit codes.
const (
	ExitOK          = 0
	ExitFailed      = 1 // failed, or not found
	ExitUsage       = 2
	ExitUnhealthy   = 3
	ExitUnreachable = 4
	ExitRefused     = 5
	ExitTimeout     = 6 // it may still happen
	ExitInterrupted = 130
)

// ExitCodesHelp lists the exit codes.
const ExitCodesHelp = `  0    done
  1    failed, or not found
  2    wrong usage
  3    unhealthy
  4    the cluster cannot be reached
  5    refused by a rule, or not in this version
  6    timed out; it may still happen
  130  interrupted`

// Failure is an error with the exit code and the hint that belong to it.
type Failure struct {
	Code  int
	Err   error
	Hint  string
	Quiet bool // everything has been said already
}

func (f *Failure) Error() string { return f.Err.Error() }

func (f *Failure) Unwrap() error { return f.Err }

// Failf returns a Failure. hint may be empty.
func Failf(code int, hint, format string, args ...any) error {
	return &Failure{Code: code, Err: fmt.Errorf(format, args...), Hint: hint}
}

// Usagef reports wrong usage.
func Usagef(hint, format string, args ...any) error { return Failf(ExitUsage, hint, format, args...) }

// Report prints err, if there is something to say, and returns its exit code. An error from
// before cmd had begun is about its usage, and comes from the parsing of flags and arguments.
func (a *App) Report(err error, cmd *cobra.Command) int {
	if err == nil {
		return ExitOK
	}
	f, ok := errors.AsType[*Failure](err)
	switch {
	case errors.Is(err, context.Canceled):
		f, err = &Failure{Code: ExitInterrupted}, errors.New("interrupted")
	case !ok && a.Ran:
		f = &Failure{Code: ExitFailed}
	case !ok:
		if _, path, ok := strings.Cut(cmd.CommandPath(), " "); ok {
			err = fmt.Errorf("%s: %w", path, err)
		}
		f = &Failure{Code: ExitUsage, Hint: a.argumentHint(cmd) + "usage: " + cmd.UseLine() + "; see " + cmd.CommandPath() + " --help"}
	}
	if !f.Quiet {
		_ = PrintStyled(a.Err, styleRed, a.Name()+":", " "+auth.Redact(a.Addressed(err.Error())))
		if f.Hint != "" {
			_ = PrintStyled(a.Err, StyleYellow, "hint:", " "+auth.Redact(a.Addressed(f.Hint)))
		}
	}
	return f.Code
}

// AsUsage has err, if there is one, count as a mistake of whoever wrote the settings.
func AsUsage(err error) error {
	if err == nil {
		return nil
	}
	return Usagef("", "%w", err)
}
