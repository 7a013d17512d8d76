package base

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/internal/platform/document"
)

// outputFormats are the values of --output.
var outputFormats = []string{"table", "wide", "json"}

// JSON reports whether the output is to be JSON.
func (a *App) JSON() bool { return a.Output == "json" }

// PrintJSON prints v, indented.
func (a *App) PrintJSON(v any) error {
	e := json.NewEncoder(a.Out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// Print prints v if the output is JSON, and else calls text.
func (a *App) Print(v any, text func() error) error {
	if a.JSON() {
		return a.PrintJSON(v)
	}
	return text()
}

// Table prints v if the output is JSON, and else rows; see PrintTable.
func (a *App) Table(v any, header string, rows Rows, optional ...string) error {
	return a.Print(v, func() error { return PrintTable(a.Out, header, rows, optional...) })
}

// PrintJSONLine prints v on one line.
func PrintJSONLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }

// Connected is a RunE that first makes a client of the global flags.
func (a *App) Connected(run func(ctx context.Context, api *APIClient, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		api, err := a.API()
		if err != nil {
			return err
		}
		return run(cmd.Context(), api, args)
	}
}

// Get reads the JSON document at path into v.
func (a *App) Get(ctx context.Context, path string, query url.Values, v any) error {
	api, err := a.API()
	if err != nil {
		return err
	}
	return api.Get(ctx, path, query, v)
}

// Show asks the node for a view, and prints it as JSON, or as print does.
func Show[T any](ctx context.Context, a *App, path string, print func(T) error) error {
	var view T
	if err := a.Get(ctx, path, nil, &view); err != nil {
		return err
	}
	return a.Print(view, func() error { return print(view) })
}

// ShowCommand is a command without arguments that runs Show, with --watch. long may be empty.
func ShowCommand[T any](a *App, use, short, long, path string, print func(T) error) *cobra.Command {
	return a.Watchable(&cobra.Command{
		Use: use, Short: short, Long: long,
		RunE: func(cmd *cobra.Command, _ []string) error { return Show(cmd.Context(), a, path, print) },
	})
}

// Done is the one line that a command prints that changed something.
func (a *App) Done(what string, result any) error {
	if a.JSON() {
		return a.PrintJSON(result)
	}
	_, err := fmt.Fprintln(a.Out, a.Addressed(what))
	return err
}

// Stdin is the standard input until ctx ends. Nothing can end a read of the system's but the
// end of the process: the goroutine that does it is left to that.
func (a *App) Stdin(ctx context.Context) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { _ = w.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(w, a.In)
		_ = w.CloseWithError(err)
	}()
	return r
}

// Call sends body as JSON, and reads the answer into answer, unless that is nil.
func (a *App) Call(ctx context.Context, method, path string, body, answer any) error {
	api, err := a.API()
	if err != nil {
		return err
	}
	return api.Call(ctx, method, path, body, answer)
}

// Post sends a change and prints said when it is done.
func (a *App) Post(ctx context.Context, path string, body any, said string) error {
	if err := a.Call(ctx, http.MethodPost, path, body, nil); err != nil {
		return err
	}
	return a.Done(said, map[string]bool{"committed": true})
}

// ReadJSONFile reads a file that somebody has saved from a command's output.
func ReadJSONFile(name string, v any) error {
	b, err := os.ReadFile(name)
	if err == nil {
		err = document.JSON(b, v)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// NoteSilent names the nodes that a view lacks.
func (a *App) NoteSilent(nodes []string) {
	if len(nodes) > 0 {
		a.Note("note: no report from %s", strings.Join(nodes, ", "))
	}
}
