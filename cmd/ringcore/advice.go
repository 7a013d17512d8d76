package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// targetFlags choose the cluster that a command goes to. None of them holds a secret.
var targetFlags = []string{"endpoint", "certs-dir"}

// isLocal reports whether cmd has no use for a cluster's endpoint.
func isLocal(cmd *cobra.Command) bool {
	path := strings.Fields(cmd.CommandPath())
	switch cellAt(path, 1) {
	case "", "start", "dev", "recover", "config", "certs", "version", "docs", "help", "completion":
		return true
	case "context":
		return cmd.Name() != "current"
	}
	return false
}

var (
	// mention matches "ringcore" and the words up to the next punctuation.
	mention   = regexp.MustCompile(`\bringcore( [\w%/\[\]-]+([.:]+[\w%/\[\]-]+)*)+`)
	plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
)

// noteTarget remembers the target flags of this command line. It runs before the
// environment is applied, which the next command gets anyway.
func (a *app) noteTarget(cmd *cobra.Command) {
	a.root = cmd.Root()
	for _, name := range targetFlags {
		if f := cmd.InheritedFlags().Lookup(name); f != nil && f.Changed {
			value := f.Value.String()
			if !plainWord.MatchString(value) {
				value = "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
			}
			a.target = append(a.target, [2]string{"--" + name, value})
		}
	}
}

// addressed adds the target flags to each command that text recommends. Without them a
// pasted command would go to the default endpoint, which may be another cluster.
func (a *app) addressed(text string) string {
	if len(a.target) == 0 {
		return text
	}
	return mention.ReplaceAllStringFunc(text, func(found string) string {
		words := strings.Fields(found)
		cmd, end := commandIn(a.root, words)
		isGroup := cmd.HasSubCommands() && cmd.Args == nil
		if isGroup || isLocal(cmd) || slices.Contains(words, "--help") {
			return found
		}
		for _, flag := range slices.Backward(a.target) {
			if !slices.Contains(words, flag[0]) {
				words = slices.Insert(words, end, flag[:]...)
			}
		}
		return strings.Join(words, " ")
	})
}

// commandIn finds the command that words begin with. words[:end] are its name, arguments
// and flags; the rest is prose.
func commandIn(root *cobra.Command, words []string) (cmd *cobra.Command, end int) {
	for cmd, end = root, 1; end < len(words); end++ {
		i := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == words[end] })
		if i < 0 {
			break
		}
		cmd = cmd.Commands()[i]
	}
	for args := strings.Count(cmd.Use, " "); end < len(words); end++ {
		name, isFlag := strings.CutPrefix(words[end], "--")
		switch f := cmd.Flag(name); {
		case !isFlag && args == 0:
			return cmd, end
		case !isFlag:
			args--
		case f != nil && f.NoOptDefVal == "":
			end++ // its value
		}
	}
	return cmd, len(words)
}
