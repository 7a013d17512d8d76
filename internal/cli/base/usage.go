package base

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// foreignFlags are what other programs call what is called otherwise here.
var foreignFlags = map[string]string{
	"json": "-o json", "format": "-o json", "host": "--endpoint", "url": "--endpoint", "server": "--endpoint", "node": "--endpoint",
	"context": "--cluster", "profile": "--cluster",
}

// flagError adds to what is wrong with a flag what was probably meant.
func (a *App) flagError(cmd *cobra.Command, err error) error {
	see := "see " + cmd.CommandPath() + " --help"
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if hint := a.unknownFlagHint(cmd, unknown); hint != "" {
			see = hint + "; " + see
		}
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok && invalid.GetFlag().Value.Type() == "duration" {
		see = "a time has a unit, as 10s or 5m; " + see
	}
	return Usagef(see, "%w", err)
}

// unknownFlagHint says what was meant by a flag that there is not: a value, or another flag.
func (a *App) unknownFlagHint(cmd *cobra.Command, unknown *pflag.NotExistError) string {
	short := unknown.GetSpecifiedShortnames()
	flags := cmd.Flags()
	if short != "" {
		name, _, _ := strings.Cut(short, "=")
		if flags.Lookup(name) != nil {
			return "did you mean --" + name + "? A name has two dashes"
		}
		if short[0] >= '0' && short[0] <= '9' || short[0] == '.' {
			return a.valueHint("-" + short)
		}
		return "a value that begins with - stands at the end, behind --"
	}
	name := unknown.GetSpecifiedName()
	if start, _, _ := cmd.Root().Find([]string{"start"}); !cmd.HasParent() && start.Flags().Lookup(name) != nil {
		return "to run a node: " + commandLine(slices.Concat([]string{"start"}, a.args))
	}
	if meant := foreignFlags[name]; meant != "" {
		return "did you mean " + meant + "?"
	}
	var names []string
	flags.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if near := Nearest(name, names); near != "" {
		return "did you mean --" + near + "?"
	}
	return ""
}

// valueHint is how to write a command line with a value that was taken for a flag.
func (a *App) valueHint(value string) string {
	at := slices.Index(a.args, value)
	if at < 0 || slices.ContainsFunc(a.args[at+1:], func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		return "values that begin with - stand at the end, behind all flags and --"
	}
	return "behind -- stand values only: " + commandLine(slices.Concat(a.args[:at], []string{"--"}, a.args[at:]))
}

// commandLine is the command with these arguments, for a shell.
func commandLine(args []string) string {
	line := stockName
	for _, arg := range args {
		line += " " + ShellWord(arg)
	}
	return line
}

// ShellWord is arg as a shell reads it as one word.
func ShellWord(arg string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,@%+"
	if arg != "" && strings.Trim(arg, plain) == "" {
		return arg
	}
	return "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
}

// argumentHint is what may have gone wrong if there are too many arguments, or too few: empty or
// sentences that end with a space.
func (a *App) argumentHint(cmd *cobra.Command) string {
	args, hint := cmd.Flags().Args(), ""
	if i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "–") || strings.HasPrefix(arg, "—") }); i >= 0 {
		return ShellWord(args[i]) + " begins with a typographic dash: type -- anew; "
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		_, list := f.Value.(pflag.SliceValue)
		switch {
		case f.NoOptDefVal != "" && (slices.Contains(args, "true") || slices.Contains(args, "false")):
			hint = "write --" + f.Name + "=false in one word; "
		case list && len(args) > 0:
			hint = "several values of --" + f.Name + " have commas between them and no spaces; "
		case f.NoOptDefVal == "" && len(args) == 0 && hint == "":
			hint = ShellWord(f.Value.String()) + " was taken as the value of --" + f.Name + "; "
		}
	})
	if hint == "" && cmd.Name() == "put" && len(args) > 2 {
		hint = "put quotes around a value with spaces; "
	}
	return hint
}
