package base

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/internal/document"
	"github.com/ringcore/ringcore/internal/system"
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
	if a.ContextName = cmp.Or(name, f.Current); a.ContextName == "" {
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
