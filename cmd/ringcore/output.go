package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
)

// outputFormats are the values of --output.
var outputFormats = []string{"table", "wide", "json"}

// json reports whether the output is to be JSON.
func (a *app) json() bool { return a.output == "json" }

// printJSON prints v, indented.
func (a *app) printJSON(v any) error {
	e := json.NewEncoder(a.out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// printJSONLine prints v on one line.
func printJSONLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

// get reads the JSON document at path into v.
func (a *app) get(ctx context.Context, path string, query url.Values, v any) error {
	api, err := a.api()
	if err != nil {
		return err
	}
	return api.get(ctx, path, query, v)
}

// show asks the node for a view, and prints it as JSON, or as print does.
func show[T any](ctx context.Context, a *app, path string, print func(T) error) error {
	var view T
	if err := a.get(ctx, path, nil, &view); err != nil {
		return err
	}
	if a.json() {
		return a.printJSON(view)
	}
	return print(view)
}

// done is the one line that a command prints that changed something.
func (a *app) done(what string, result any) error {
	if a.json() {
		return a.printJSON(result)
	}
	_, err := fmt.Fprintln(a.out, a.addressed(what))
	return err
}

// size is a number of bytes for people.
func size(n int64) string {
	units := []string{"B", "kB", "MB", "GB", "TB", "PB", "EB"}
	v, u := float64(n), 0
	for v >= 1000 && u < len(units)-1 {
		v, u = v/1000, u+1
	}
	if u == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", v, units[u])
}

// mark is yes or no in a table.
func mark(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// dash stands for an empty cell.
func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// stdin is the standard input until ctx ends. Nothing can end a read of the system's but the
// end of the process: the goroutine that does it is left to that.
func (a *app) stdin(ctx context.Context) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { _ = w.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(w, a.in)
		_ = w.CloseWithError(err)
	}()
	return r
}
