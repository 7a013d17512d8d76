package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// json reports whether the output is to be JSON.
func (a *app) json() bool { return a.output == "json" }

// printJSON prints v, indented.
func (a *app) printJSON(v any) error {
	e := json.NewEncoder(a.out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// show asks the node for a view, and prints it as JSON, or as print does.
func show[T any](ctx context.Context, a *app, path string, print func(T) error) error {
	api, err := a.api()
	if err != nil {
		return err
	}
	var view T
	if err := api.get(ctx, path, nil, &view); err != nil {
		return err
	}
	if a.json() {
		return a.printJSON(view)
	}
	return print(view)
}

// printTable prints rows under an upper-case header, columns two spaces apart. On a terminal a
// cell stays in its line, whatever is in it.
func printTable(w io.Writer, header string, rows [][]string) error {
	rows = append([][]string{strings.Fields(header)}, rows...)
	isTerminal := terminal(w)
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if isTerminal {
				row[i] = shown(cell, "")
			}
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(row[i]))
		}
	}
	var out strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			out.WriteString(cell)
			if i < len(row)-1 {
				out.WriteString(strings.Repeat(" ", widths[i]+2-utf8.RuneCountInString(cell)))
			}
		}
		out.WriteByte('\n')
	}
	_, err := io.WriteString(w, out.String())
	return err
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
