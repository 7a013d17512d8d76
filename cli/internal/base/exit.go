package base

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/dataplane/wire"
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
		f = &Failure{Code: ExitInterrupted}
		err = errors.New("interrupted")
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

// ProblemError is a problem document that a node answered with.
type ProblemError struct {
	Status int
	Code   string // empty if the answer is none of ours
	detail string
	Body   []byte // as it came
}

func (p *ProblemError) Error() string {
	if p.Code == "" {
		return p.detail
	}
	return fmt.Sprintf("%s (%s)", p.detail, p.Code)
}

// Is makes errors.Is compare p with a *wire.Error by their codes.
func (p *ProblemError) Is(target error) bool {
	e, ok := target.(*wire.Error)
	return ok && e.Code.String() == p.Code
}

// missingKVRoute matches how a node without the key/value service answers a request for it, in all versions. The code
// is that of a missing key.
var missingKVRoute = regexp.MustCompile(`^(not_found: )?there is no /v1/(kv/|ping;)`)

// Refusal makes the failure of an answer of status 400 and above.
func Refusal(res *http.Response, body []byte) error {
	var doc struct {
		Code   string `json:"code"`
		Title  string `json:"title"`
		Detail string `json:"detail"`
		Hint   string `json:"hint"`
	}
	p := &ProblemError{Status: res.StatusCode, Body: body}
	if json.Unmarshal(body, &doc) != nil || doc.Code == "" {
		p.detail = "the node answered " + res.Status
		if res.StatusCode == http.StatusUnauthorized { // from a program's middleware, or a proxy
			return &Failure{Code: ExitFailed, Err: p, Hint: loginHint(res.Request)}
		}
		return &Failure{Code: ExitFailed, Err: p, Hint: "is that endpoint the HTTP address of a Ringcore node?"}
	}
	if doc.Code == wire.NotFound.String() && missingKVRoute.MatchString(doc.Detail) {
		return Failf(ExitFailed, "ringcore service list shows the services that it runs", "this cluster runs no kv service")
	}
	p.Code = doc.Code
	p.detail = strings.TrimPrefix(doc.Detail, doc.Code+": ")
	if p.detail == "" || p.detail == doc.Code {
		p.detail = doc.Title
	}
	hint := doc.Hint
	switch {
	case doc.Code == wire.Unauthenticated.String(): // the node's hint is about HTTP headers
		hint = loginHint(res.Request)
	case hint == "":
		hint = hintFor(doc.Code)
	}
	return &Failure{Code: exitCodeOf(doc.Code), Err: p, Hint: hint}
}

// exitCodeOf is the exit code for a problem's code.
func exitCodeOf(code string) int {
	switch code {
	case wire.BadRequest.String():
		return ExitUsage
	case wire.Refused.String(), wire.Conflict.String(), wire.NotSupported.String(), wire.NotMember.String(),
		wire.WrongCluster.String(), wire.WrongNode.String(), wire.Unmet.String(), wire.DataLoss.String(), "cross_origin", "internal_method",
		wire.Unauthenticated.String(), wire.Forbidden.String():
		return ExitRefused
	case wire.Deadline.String(), wire.Maybe.String():
		return ExitTimeout
	case wire.NotLeader.String(), wire.ShuttingDown.String():
		return ExitUnreachable
	}
	return ExitFailed
}

// hintFor is what to do about a code when the node gave no hint of its own.
func hintFor(code string) string {
	switch code {
	case wire.NotSupported.String():
		return "ringcore version says what runs here; ringcore --help says what there is"
	case wire.NotLeader.String():
		return "the cluster has no leader now, and can change nothing until it has: see ringcore cluster status"
	case wire.Refused.String(), wire.Conflict.String():
		return "ringcore cluster status shows how things stand, and ringcore cluster members who there is"
	}
	return ""
}

// Hinted is err with another hint, if it is a node's answer with that code.
func Hinted(err error, code wire.Code, hint string) error {
	if f, ok := errors.AsType[*Failure](err); ok && IsProblem(err, code) {
		f.Hint = hint
	}
	return err
}

// IsProblem reports whether err is a node's answer with that code.
func IsProblem(err error, code wire.Code) bool {
	p, ok := errors.AsType[*ProblemError](err)
	return ok && p.Code == code.String()
}
