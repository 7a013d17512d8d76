package scaffold

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
)

//go:embed all:template
var templates embed.FS

// options are the flags of new.
type options struct {
	checkout string
	workflow bool
}

// Commands returns this package's commands.
func Commands(a *base.App) []*cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "new DIR",
		Short: "Make a Go module with a service or a workflow, its test and its binary",
		Long: `Write a Go module with a small service, a test on a simulated cluster and a main function, and print the commands
that run them. The service is a counter, or with --workflow a signup workflow. A Dockerfile and the files in deploy/ run
it under Docker Compose or Kubernetes: see docs/operate/deploy.md.
DIR must be empty or new. Its last element names the service and the binary.

The module depends on the version of Ringcore that this binary was built from. If that was a checkout, new looks
for it where the binary was compiled, then in the parent directories of the binary and of the working directory.
Pass --source to name the checkout yourself.`,
		Example: "  ringcore new shop\n  ringcore new users --workflow\n  ringcore new ~/src/shop --source ~/src/ringcore",
		RunE:    func(_ *cobra.Command, args []string) error { return create(a, args[0], o) },
	}
	cmd.Flags().BoolVar(&o.workflow, "workflow", false, "start from a workflow with a task, a signal and a timer")
	cmd.Flags().StringVar(&o.checkout, "source", "", "a checkout of Ringcore for the module to depend on")
	return []*cobra.Command{cmd}
}

// module is what new has made.
type module struct {
	Name     string   `json:"name"`
	Dir      string   `json:"dir"`
	Ringcore source   `json:"ringcore"`
	Files    []string `json:"files"`
	Next     []string `json:"next"` // shell commands

	workflow bool
}

func create(a *base.App, dir string, o options) error {
	name, err := nameOf(dir)
	if err != nil {
		return err
	}
	if err := checkEmpty(dir); err != nil {
		return err
	}
	m := module{Name: name, Dir: dir, workflow: o.workflow}
	if m.Ringcore, err = findSource(o.checkout); err != nil {
		return err
	}
	files, err := m.render()
	if err != nil {
		return err
	}
	m.Files = slices.Sorted(maps.Keys(files))
	start, calls := m.startCommands(), m.callCommands()
	m.Next = slices.Concat(start, calls)
	if err := write(dir, files); err != nil {
		return base.Failf(base.ExitFailed, "choose a directory that you can write to", "write the module: %w", err)
	}
	return a.Print(m, func() error {
		_, err := fmt.Fprintf(a.Out, "made the service %s in %s, with %s\n\nnext:\n  %s\n\nthen, in another terminal:\n  %s\n",
			name, dir, m.Ringcore, strings.Join(start, "\n  "), strings.Join(calls, "\n  "))
		return err
	})
}

var (
	validName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,62}$`)
	// reservedName matches the built-in service, the stock binary, the folder that the binary would collide with, and
	// what Go refuses or treats specially at the end of a module path or as a file in a module.
	reservedName = regexp.MustCompile(`^(kv|ringcore|deploy|vendor|v\d+|con|prn|aux|nul|com\d|lpt\d)$`)
)

// nameOf returns the name of the service and the binary in dir.
func nameOf(dir string) (string, error) {
	const hint = "for example: ringcore new shop"
	if dir == "" {
		return "", base.Usagef(hint, "the directory's name is empty")
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("resolve %s: %w", dir, err)
	}
	switch name := filepath.Base(abs); {
	case !validName.MatchString(name):
		return "", base.Usagef(hint, "%q cannot name a service and its binary: use up to 63 of a-z, 0-9, - and _, with a letter first", name)
	case reservedName.MatchString(name):
		return "", base.Usagef(hint, "%q cannot name a service and its binary: Ringcore or Go reserves that name", name)
	default:
		return name, nil
	}
}

func checkEmpty(dir string) error {
	const hint = "name a directory that is empty or does not exist"
	entries, err := os.ReadDir(dir)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return base.Failf(base.ExitFailed, hint, "cannot use %s: %w", dir, err)
	case len(entries) > 0:
		return base.Failf(base.ExitRefused, hint, "%s is not empty: it has %s", dir, entries[0].Name())
	}
	return nil
}

// render returns the module's files by name.
func (m module) render() (map[string][]byte, error) {
	files, err := m.Ringcore.moduleFiles("example.com/" + m.Name)
	if err != nil {
		return nil, err
	}
	own := "template/service/*"
	if m.workflow {
		own = "template/workflow/*"
	}
	for _, t := range template.Must(template.ParseFS(templates, "template/common/*", own)).Templates() {
		var b bytes.Buffer
		if err := t.Execute(&b, m); err != nil {
			return nil, err
		}
		files[strings.TrimSuffix(t.Name(), ".tmpl")] = b.Bytes()
	}
	return files, m.addDeployFiles(files)
}

// write creates the files in dir. After an error it removes those that it has created, so that new can be run again.
func write(dir string, files map[string][]byte) (err error) {
	deploy := filepath.Join(dir, "deploy")
	if err := os.MkdirAll(deploy, 0o755); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(deploy)
		}
	}()
	for name, text := range files {
		f, openErr := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if openErr != nil {
			return openErr
		}
		defer func() {
			if err != nil {
				_ = os.Remove(f.Name())
			}
		}()
		_, err = f.Write(text)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (m module) startCommands() (next []string) {
	if dir := filepath.Clean(m.Dir); strings.HasPrefix(dir, "-") {
		next = append(next, "cd "+base.ShellWord("./"+dir))
	} else if dir != "." {
		next = append(next, "cd "+base.ShellWord(dir))
	}
	if m.Ringcore.Checkout == "" {
		next = append(next, "go mod tidy")
	}
	return append(next, "go test .", "go build", "./"+m.Name+" dev --temp")
}

// callCommands returns the first calls of the running service.
func (m module) callCommands() []string {
	if !m.workflow {
		return []string{"curl -d 5 http://127.0.0.1:7402/v1/services/" + m.Name + "/add/apples"}
	}
	binary := "./" + m.Name
	return []string{
		binary + " call " + m.Name + ` signup ann '{"email":"ann@example.com"}'`,
		binary + " call " + m.Name + " confirm ann",
		binary + " workflow show " + m.Name + " ann",
	}
}
