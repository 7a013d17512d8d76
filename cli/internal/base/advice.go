package base

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// targetFlags choose the cluster that a command goes to. None of them holds a secret.
var targetFlags = []string{"endpoint", "certs-dir"}

// isLocal reports whether cmd has no use for a cluster's endpoint.
func isLocal(cmd *cobra.Command) bool {
	path := strings.Fields(cmd.CommandPath())
	switch cellAt(path, 1) {
	case "", "new", "start", "dev", "recover", "config", "certs", "version", "docs", "help", "completion":
		return true
	case "context":
		return cmd.Name() != "current"
	}
	return false
}

// wordPattern matches a word of a command line in a text: one in single quotes, or anything up to a space but
// for the punctuation at its end.
const wordPattern = `'[^']*'|[^\s"(` + "`" + `]*[^\s.,;:!?"()` + "`]"

var (
	// Mention matches "ringcore" and the words up to the next punctuation.
	Mention = regexp.MustCompile(`\bringcore( (` + wordPattern + `))+`)
	// A mention after "that" describes what a command has done, and recommends nothing.
	describedMention = regexp.MustCompile(`(\bthat )?` + Mention.String())
	commandWord      = regexp.MustCompile(wordPattern)
)

// noteTarget remembers the target flags of this command line. It runs before the
// environment is applied, which the next command gets anyway.
func (a *App) noteTarget(cmd *cobra.Command) {
	for _, name := range targetFlags {
		if f := cmd.InheritedFlags().Lookup(name); f != nil && f.Changed {
			a.target = append(a.target, [2]string{"--" + name, ShellWord(f.Value.String())})
		}
	}
}

// Addressed makes each command that text recommends ready to paste.
func (a *App) Addressed(text string) string { return a.Named(a.withTarget(text)) }

// withTarget adds the target flags to each command that text recommends. Without them a
// pasted command would go to the default endpoint, which may be another cluster.
func (a *App) withTarget(text string) string {
	if len(a.target) == 0 {
		return text
	}
	return describedMention.ReplaceAllStringFunc(text, func(found string) string {
		if strings.HasPrefix(found, "that ") {
			return found
		}
		words := commandWord.FindAllString(found, -1)
		cmd, end := CommandIn(a.root, words)
		line := slices.Clone(words[:end])
		prose := words[end:]
		isGroup := cmd.HasSubCommands() && cmd.Args == nil
		for _, flag := range a.target {
			if !isGroup && !isLocal(cmd) && !slices.Contains(line, "--help") && !slices.Contains(line, flag[0]) {
				line = append(line, flag[:]...)
			}
		}
		if len(prose) > 0 {
			line = append(line, a.withTarget(strings.Join(prose, " "))) // it may mention another command
		}
		return strings.Join(line, " ")
	})
}

// CommandIn finds the command that words begin with. words[:end] are its name, arguments and flags; the rest
// is prose. A word is an optional argument if it has the form NAME=VALUE, or is the last
// word and the command takes no such pairs.
func CommandIn(root *cobra.Command, words []string) (cmd *cobra.Command, end int) {
	cmd = root
	for end = 1; end < len(words); end++ {
		i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == words[end] })
		if i < 0 {
			break
		}
		cmd = cmd.Commands()[i]
	}
	required, optional := argumentsOf(cmd)
	for ; end < len(words); end++ {
		name, isFlag := strings.CutPrefix(words[end], "--")
		switch f := cmd.Flag(name); {
		case isFlag && f != nil && f.NoOptDefVal == "":
			end++ // its value
		case isFlag:
		case required > 0:
			required--
		case !optional || !strings.Contains(words[end], "=") && (end < len(words)-1 || strings.Contains(cmd.Use, "=")):
			return cmd, end
		}
	}
	return cmd, len(words)
}

// argumentsOf reads from cmd's usage line how many arguments it requires, and whether it takes more.
func argumentsOf(cmd *cobra.Command) (required int, optional bool) {
	args, _, _ := strings.Cut(cmd.Use, " --")
	for _, arg := range strings.Fields(args)[1:] {
		if arg == "..." || strings.HasPrefix(arg, "[") {
			return required, true
		}
		required++
	}
	return required, false
}

// stockName is the name by which all texts mention commands, also those that come from a node.
const stockName = "ringcore"

// stockCommand matches the stock name, unless it ends a path, and the word after it.
var stockCommand = regexp.MustCompile(`(^|[^\w/.-])` + stockName + ` (-|[\w-]+)`)

// Named puts the binary's name into the commands that text mentions.
func (a *App) Named(text string) string {
	if a.Name() == stockName || !strings.Contains(text, stockName) {
		return text
	}
	return stockCommand.ReplaceAllStringFunc(text, func(found string) string {
		if word := found[strings.LastIndex(found, " ")+1:]; !slices.Contains(a.words, word) {
			return found
		}
		return strings.Replace(found, stockName, a.Name(), 1)
	})
}

// nameHelp applies Named to the help of cmd and its subcommands.
func (a *App) nameHelp(cmd *cobra.Command) {
	cmd.Short = a.Named(cmd.Short)
	cmd.Long = a.Named(cmd.Long)
	cmd.Example = a.Named(cmd.Example)
	name := func(f *pflag.Flag) { f.Usage = a.Named(f.Usage) }
	cmd.Flags().VisitAll(name)
	cmd.PersistentFlags().VisitAll(name)
	for _, sub := range cmd.Commands() {
		a.nameHelp(sub)
	}
}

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
	args := cmd.Flags().Args()
	hint := ""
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
