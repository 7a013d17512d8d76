// Package profiles serves Go's profiles in the protocol of go tool pprof. It stands in for net/http/pprof, whose import
// publishes the heap and the command line on http.DefaultServeMux of every program that has Ringcore in it.
package profiles

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"github.com/google/pprof/profile"

	"github.com/ringcore/ringcore/internal/platform/system"
)

const (
	binary = "application/octet-stream"
	text   = "text/plain; charset=utf-8"
)

// Named serves /debug/pprof/NAME, and a list of the names if there is none.
func Named(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/debug/pprof/")
	p := pprof.Lookup(name)
	debug := int(number(r, "debug"))
	switch {
	case name == "":
		list(w)
	case p == nil:
		fail(w, http.StatusNotFound, "there is no such profile: /debug/pprof/ lists them")
	case r.FormValue("seconds") == "":
		snapshot(w, r, p, debug)
	case number(r, "seconds") <= 0, debug != 0:
		fail(w, http.StatusBadRequest, "seconds must be a positive number, and cannot be combined with debug")
	default:
		setType(w, binary)
		if err := writeChange(r.Context(), w, p, duration(r, 0)); err != nil {
			fail(w, http.StatusInternalServerError, err.Error())
		}
	}
}

func list(w http.ResponseWriter) {
	setType(w, "text/html; charset=utf-8")
	fmt.Fprintln(w, "<!doctype html><title>Profiles</title><ul>")
	for _, p := range pprof.Profiles() {
		fmt.Fprintf(w, "<li><a href=\"%[1]s?debug=1\">%[1]s</a> (%d)\n", html.EscapeString(p.Name()), p.Count())
	}
	for _, name := range []string{"cmdline", "profile", "trace"} {
		fmt.Fprintf(w, "<li><a href=\"%[1]s\">%[1]s</a>\n", name)
	}
	fmt.Fprintln(w, "</ul>")
}

func snapshot(w http.ResponseWriter, r *http.Request, p *pprof.Profile, debug int) {
	if p.Name() == "heap" && number(r, "gc") > 0 {
		runtime.GC()
	}
	setType(w, binary)
	if debug != 0 {
		setType(w, text)
	}
	_ = p.WriteTo(w, debug) // an error means that the client has gone
}

// writeChange writes what is added to p in the time d.
func writeChange(ctx context.Context, w io.Writer, p *pprof.Profile, d time.Duration) error {
	before, err := parsed(p)
	if err != nil {
		return err
	}
	if !system.Sleep(ctx, d) {
		return ctx.Err()
	}
	after, err := parsed(p)
	if err != nil {
		return err
	}
	before.Scale(-1)
	change, err := profile.Merge([]*profile.Profile{before, after})
	if err != nil {
		return err
	}
	change.DurationNanos = d.Nanoseconds()
	return change.Write(w)
}

func parsed(p *pprof.Profile) (*profile.Profile, error) {
	var b bytes.Buffer
	if err := p.WriteTo(&b, 0); err != nil {
		return nil, err
	}
	unzipped, err := gzip.NewReader(&b)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(unzipped)
	if err != nil {
		return nil, err
	}
	return profile.ParseUncompressed(data) // profile.Parse would link the parsers of other languages' formats
}

// CPU records a CPU profile, for 30 s by default.
func CPU(w http.ResponseWriter, r *http.Request) {
	record(w, r, 30*time.Second, pprof.StartCPUProfile, pprof.StopCPUProfile)
}

// Trace records an execution trace, for 1 s by default.
func Trace(w http.ResponseWriter, r *http.Request) {
	record(w, r, time.Second, trace.Start, trace.Stop)
}

func record(w http.ResponseWriter, r *http.Request, usual time.Duration, start func(io.Writer) error, stop func()) {
	setType(w, binary)
	if err := start(w); err != nil {
		fail(w, http.StatusInternalServerError, err.Error())
		return
	}
	defer stop()
	system.Sleep(r.Context(), duration(r, usual))
}

// CommandLine serves the program's arguments, separated by zero bytes.
func CommandLine(w http.ResponseWriter, _ *http.Request) {
	setType(w, text)
	fmt.Fprint(w, strings.Join(os.Args, "\x00"))
}

// Symbols names the functions at the addresses in the query, which are separated by plus signs.
func Symbols(w http.ResponseWriter, r *http.Request) {
	setType(w, text)
	fmt.Fprintln(w, "num_symbols: 1") // the protocol's way to say that there are any
	for word := range strings.SplitSeq(r.URL.RawQuery, "+") {
		address, _ := strconv.ParseUint(word, 0, 64)
		if f := runtime.FuncForPC(uintptr(address)); f != nil {
			fmt.Fprintf(w, "%#x %s\n", address, f.Name())
		}
	}
}

// number returns a parameter; 0 if it is missing or no number.
func number(r *http.Request, name string) float64 {
	n, _ := strconv.ParseFloat(r.FormValue(name), 64)
	return n
}

func duration(r *http.Request, usual time.Duration) time.Duration {
	if seconds := number(r, "seconds"); seconds > 0 {
		return time.Duration(seconds * float64(time.Second))
	}
	return usual
}

func setType(w http.ResponseWriter, contentType string) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
}

func fail(w http.ResponseWriter, status int, why string) {
	w.Header().Set("X-Go-Pprof", "1") // go tool pprof then prints the text
	http.Error(w, why, status)
}
