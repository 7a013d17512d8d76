package base

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/spf13/cobra"
)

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
		if *path = cmd.Flag(name).Value.String(); *path == "" {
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
