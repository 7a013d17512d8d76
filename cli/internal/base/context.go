package base

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// clusterContext says how to reach one cluster. It holds the paths of secrets, never secrets.
type clusterContext struct {
	Endpoint  string `toml:"endpoint" json:"endpoint"`
	CertsDir  string `toml:"certs_dir,omitempty" json:"certs_dir,omitempty"`
	TokenFile string `toml:"token_file,omitempty" json:"token_file,omitempty"`
}

// contextFile is a user's saved contexts.
type contextFile struct {
	Current  string                    `toml:"current,omitempty" json:"current"`
	Contexts map[string]clusterContext `toml:"contexts" json:"contexts"`

	path string
}

// contextsPath is empty if the user has no home directory.
func (a *App) contextsPath() string {
	dir := cmp.Or(a.Getenv("XDG_CONFIG_HOME"), a.Getenv("AppData"))
	if home := a.Getenv("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".config")
	}
	if file := a.Getenv("RINGCORE_CONTEXTS_FILE"); file != "" || dir == "" {
		return file
	}
	return filepath.Join(dir, "ringcore", "contexts.toml")
}

// LoadContexts reads the saved contexts. Without a file there are none.
func (a *App) LoadContexts() (*contextFile, error) {
	f := &contextFile{Contexts: map[string]clusterContext{}, path: a.contextsPath()}
	if _, err := os.Lstat(f.path); err != nil {
		return f, nil // also if HOME is another user's, as it may be under sudo
	}
	if err := f.read(); err != nil {
		return nil, Usagef("correct the file, or pass --endpoint", "contexts file %s: %w", f.path, err)
	}
	return f, nil
}

func (f *contextFile) read() error {
	text, err := readText(f.path)
	if err != nil {
		return err
	}
	meta, err := toml.Decode(string(text), f)
	if err != nil {
		return err
	}
	if unknown := meta.Undecoded(); len(unknown) > 0 {
		return fmt.Errorf("unknown key %q: a context has endpoint, certs_dir and token_file", unknown[0])
	}
	return nil
}

// save replaces the file atomically. A symbolic link to it stays one.
func (f *contextFile) save() error {
	if f.path == "" {
		return Usagef("set HOME or RINGCORE_CONTEXTS_FILE", "there is no home directory")
	}
	target, _ := filepath.EvalSymlinks(f.path)
	path := cmp.Or(target, f.path)
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	tmp, err := os.CreateTemp(filepath.Dir(path), ".contexts-*")
	if err != nil {
		return err
	}
	e := toml.NewEncoder(tmp)
	e.Indent = ""
	return system.Install(tmp, path, e.Encode(f))
}

func (f *contextFile) names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

func (f *contextFile) lookup(name string) (clusterContext, error) {
	c, ok := f.Contexts[name]
	if ok {
		return c, nil
	}
	hint := "save it with ringcore context set NAME --endpoint URL"
	if len(f.Contexts) > 0 {
		hint = "the saved contexts are " + strings.Join(f.names(), ", ")
	}
	return c, Usagef(hint, "there is no context %q", name)
}

// resolvePath interprets a path of a hand-written file: ~ is home, and others are relative to the file.
func (f *contextFile) resolvePath(path, home string) string {
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		return filepath.Join(home, rest)
	}
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(f.path), path)
}

// applyContext fills the connection settings from the selected context, if there is one. An explicit
// address selects none, so that saved credentials go only to the cluster that they were saved for.
func (a *App) applyContext(cmd *cobra.Command) error {
	given := cmd.Flags().Changed
	name := cmp.Or(a.ContextName, a.Getenv("RINGCORE_CONTEXT"))
	switch {
	case given("cluster") && a.ContextName == "":
		return Usagef("ringcore context list shows the names", "--cluster is empty")
	case given("cluster"):
	case given("endpoint"), given("addr"), name == "" && a.Getenv(EnvOf("endpoint")) != "":
		return nil
	}
	f, err := a.LoadContexts()
	if err != nil {
		return err
	}
	a.ContextName = cmp.Or(name, f.Current)
	if a.ContextName == "" {
		return nil
	}
	c, err := f.lookup(a.ContextName)
	if err != nil {
		return err
	}
	a.target = append(a.target, [2]string{"--cluster", ShellWord(a.ContextName)})
	a.tokenFile = f.resolvePath(c.TokenFile, a.Getenv("HOME"))
	if a.CertsDir == "" && !given("certs-dir") {
		a.CertsDir = f.resolvePath(c.CertsDir, a.Getenv("HOME"))
	}
	if given("endpoint") {
		return nil
	}
	return cmd.Flags().Set("endpoint", c.Endpoint)
}

// readText reads a file that an editor may have saved; see document.Text.
func readText(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	return document.Text(text)
}

// ContextsHelp explains contexts, in the help and in the reference.
const ContextsHelp = `A context is a saved name for a cluster's endpoints and credentials. A command goes to the first
of these that is set: --endpoint, --cluster NAME, RINGCORE_CONTEXT, RINGCORE_ENDPOINT, the current
context. Credentials in flags or the environment override a context's. With --endpoint, saved
credentials are used only if --cluster is given too.

Contexts are stored in ~/.config/ringcore/contexts.toml; XDG_CONFIG_HOME or RINGCORE_CONTEXTS_FILE
moves the file. It holds the paths of credentials, and no secrets.`

var validContextName = regexp.MustCompile(`^\w[\w.-]{0,62}$`)

func (a *App) contextCommand() *cobra.Command {
	g := Group("context", "Save clusters under names, and switch between them",
		a.contextSet(), a.contextUse(), a.contextUnset(), a.contextRemove(), a.contextList(), a.contextCurrent())
	g.Long = ContextsHelp
	g.Example = "  ringcore context set prod --endpoint db1,db2 --certs-dir certs\n" +
		"  ringcore cluster status --cluster prod\n  ringcore context use prod"
	return g
}

// editContexts applies change to the saved contexts, and prints message.
func (a *App) editContexts(message string, change func(*contextFile) error) error {
	f, err := a.LoadContexts()
	if err != nil {
		return err
	}
	if err := change(f); err != nil {
		return err
	}
	if err := f.save(); err != nil {
		return fmt.Errorf("save the contexts: %w", err)
	}
	a.noteOverride(f)
	return a.Done(message, f)
}

// noteOverride warns if the environment keeps commands from going to the current context.
func (a *App) noteOverride(f *contextFile) {
	for _, env := range []string{"RINGCORE_CONTEXT", "RINGCORE_ENDPOINT"} {
		if f.Current != "" && a.Getenv(env) != "" {
			a.Note("note: %s is set, and overrides the current context", env)
		}
	}
}

func (a *App) contextSet() *cobra.Command {
	cmd := Command("set CONTEXT", "Create a context, or change the given settings of one", func(cmd *cobra.Command, args []string) error {
		name := args[0]
		if !validContextName.MatchString(name) {
			return Usagef("use up to 63 letters, digits, dots, dashes and underscores", "%q is not a valid name", name)
		}
		if a.token != "" {
			return Usagef("put the token in a file, and pass --token-file", "a context stores no secrets")
		}
		return a.editContexts("saved context "+name, func(f *contextFile) (err error) {
			f.Contexts[name], err = f.Contexts[name].withFlags(cmd)
			return err
		})
	})
	// These shadow the global flags, whose defaults and environment variables must not be saved.
	cmd.Flags().String("endpoint", "", "HTTP addresses of the cluster's nodes, comma-separated")
	cmd.Flags().String("certs-dir", "", "folder with the cluster's ca.crt, and client.crt and client.key if any")
	cmd.Flags().String("token-file", "", "file with a user's token")
	return cmd
}

// withFlags returns c with the settings that cmd was given. An empty path removes a setting.
func (c clusterContext) withFlags(cmd *cobra.Command) (_ clusterContext, err error) {
	if f := cmd.Flag("endpoint"); f.Changed {
		c.Endpoint = f.Value.String()
	}
	for name, path := range map[string]*string{"certs-dir": &c.CertsDir, "token-file": &c.TokenFile} {
		if !cmd.Flag(name).Changed {
			continue
		}
		*path = cmd.Flag(name).Value.String()
		if *path == "" {
			continue
		}
		if _, err := os.Stat(*path); err != nil {
			return c, Usagef("pass a path that exists", "--%s: %w", name, err)
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return c, err
		}
	}
	_, err = parseEndpoints(c.Endpoint)
	return c, err
}

func (a *App) contextUse() *cobra.Command {
	return Command("use CONTEXT", "Make a context the current one", func(_ *cobra.Command, args []string) error {
		return a.editContexts("switched to context "+args[0], func(f *contextFile) error {
			f.Current = args[0]
			_, err := f.lookup(args[0])
			return err
		})
	})
}

func (a *App) contextUnset() *cobra.Command {
	return Command("unset", "Go back to the default endpoint; the contexts stay saved", func(*cobra.Command, []string) error {
		return a.editContexts("no context is current", func(f *contextFile) error {
			f.Current = ""
			return nil
		})
	})
}

func (a *App) contextRemove() *cobra.Command {
	return &cobra.Command{
		Use:     "remove CONTEXT",
		Aliases: []string{"delete", "rm"},
		Short:   "Remove a context; its credential files stay",
		RunE: func(_ *cobra.Command, args []string) error {
			return a.editContexts("removed context "+args[0], func(f *contextFile) error {
				_, err := f.lookup(args[0])
				delete(f.Contexts, args[0])
				if f.Current == args[0] {
					f.Current = ""
				}
				return err
			})
		},
	}
}

func (a *App) contextList() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the contexts",
		RunE: func(*cobra.Command, []string) error {
			f, err := a.LoadContexts()
			if err != nil {
				return err
			}
			a.noteOverride(f)
			var rows Rows
			for _, name := range f.names() {
				c := f.Contexts[name]
				rows.Add(name, name == f.Current, c.Endpoint, Dash(c.CertsDir), Dash(c.TokenFile))
			}
			return a.Table(f, "NAME CURRENT ENDPOINT CERTS-DIR TOKEN-FILE", rows, "TOKEN-FILE", "CERTS-DIR")
		},
	}
}

func (a *App) contextCurrent() *cobra.Command {
	return Command("current", "Print the context that commands go to", func(*cobra.Command, []string) error {
		if a.ContextName == "" {
			return fmt.Errorf("no context is in use: commands go to %s", a.Endpoint)
		}
		return a.Done(a.ContextName, map[string]string{"name": a.ContextName, "endpoint": a.Endpoint})
	})
}
