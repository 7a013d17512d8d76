package base

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringcore/ringcore/admin"
)

// completionTimeout bounds how long a shell waits for the cluster at a Tab.
const completionTimeout = time.Second

// addCompletions completes the arguments and flags of cmd and its subcommands, going by their names.
func (a *App) addCompletions(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		a.addCompletions(c)
	}
	register := func(f *pflag.Flag) {
		if complete := a.flagCompletion(f.Name); complete != nil {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, complete) // fails if the command has its own
		}
	}
	cmd.Flags().VisitAll(register)
	cmd.PersistentFlags().VisitAll(register)
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = a.completeArgument
	}
}

// flagCompletion returns nil for flags that are left to the shell.
func (a *App) flagCompletion(name string) cobra.CompletionFunc {
	from := func(list func(*cobra.Command) []string) cobra.CompletionFunc {
		return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return list(cmd), cobra.ShellCompDirectiveNoFileComp
		}
	}
	switch name {
	case "node":
		return from(a.memberNames)
	case "bucket":
		return from(a.BucketNames)
	case "service":
		return from(a.serviceNames)
	case "cluster":
		return from(a.ContextNames)
	case "output":
		return completeWords(outputFormats...)
	case "r", "w", "pr", "pw":
		return completeWords("one", "quorum", "all")
	case "role":
		return completeWords("read", "write", "admin")
	case "certs-dir", "data-dir":
		return cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	}
	return nil
}

func completeWords(words ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
}

// completeArgument completes the next argument according to its placeholder in the usage line.
func (a *App) completeArgument(cmd *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	switch strings.Trim(cellAt(strings.Fields(cmd.Use), len(args)+1), "[]") {
	case "FILE", "DIR", "BEFORE.json", "AFTER.json":
		return nil, cobra.ShellCompDirectiveDefault
	case "NODE", "OLD", "NEW":
		names = a.memberNames(cmd)
	case "SERVICE":
		names = a.serviceNames(cmd)
	case "METHOD":
		names = a.methodNames(cmd, args[0])
	case "CONTEXT":
		names = a.ContextNames(cmd)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// getForCompletion reads path from the cluster that cmd would go to. A shell has no place for
// errors, so they leave v empty.
func (a *App) getForCompletion(cmd *cobra.Command, path string, v any) {
	if a.prepare(cmd, nil) != nil {
		return
	}
	a.Timeout = completionTimeout
	_ = a.Get(cmd.Context(), path, nil, v)
}

// memberNames lists the members that are not yet arguments of cmd, each with its status.
func (a *App) memberNames(cmd *cobra.Command) (names []string) {
	var members []admin.MemberView
	a.getForCompletion(cmd, "/v1/members", &members)
	for _, m := range members {
		if !slices.Contains(cmd.Flags().Args(), m.Name) {
			names = append(names, Printable(m.Name, "")+"\t"+StatusText(&m))
		}
	}
	return names
}

// BucketNames returns the completions of a bucket.
func (a *App) BucketNames(cmd *cobra.Command) []string {
	var buckets []admin.BucketView
	a.getForCompletion(cmd, "/v1/buckets", &buckets)
	names := []string{"default"}
	for _, b := range buckets {
		if b.Bucket != "default" && Printable(b.Bucket, "") == b.Bucket { // shells print candidates unescaped
			names = append(names, b.Bucket)
		}
	}
	return names
}

func (a *App) serviceNames(cmd *cobra.Command) (names []string) {
	var services []admin.ServiceView
	a.getForCompletion(cmd, "/v1/services", &services)
	for _, s := range services {
		names = append(names, s.Name)
	}
	return names
}

func (a *App) methodNames(cmd *cobra.Command, service string) (names []string) {
	var s admin.ServiceAPI
	a.getForCompletion(cmd, "/v1/services/"+Segment(service), &s)
	for _, m := range s.Methods {
		if !m.Internal {
			names = append(names, Printable(m.Name, "")+"\t"+m.Kind)
		}
	}
	return names
}

// ContextNames returns the completions of a saved context.
func (a *App) ContextNames(*cobra.Command) []string {
	f, err := a.LoadContexts()
	if err != nil {
		return nil
	}
	return f.names()
}
