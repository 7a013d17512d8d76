package serve

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringcore/ringcore/cli/internal/base"
)

func (a *app) configCommand() *cobra.Command {
	return base.Group("config", "Inspect and validate node settings", a.configCheck(), a.configShow(), a.configDescribe())
}

// settingLine is one line of config show and config describe.
type settingLine struct {
	Key     string `json:"key"`
	Env     string `json:"env"`
	Flag    string `json:"flag"`
	Type    string `json:"type"`
	Value   any    `json:"value,omitempty"` // show only
	From    string `json:"from,omitempty"`  // show only: flag, the variable, the file, or default
	Default string `json:"default"`
	Help    string `json:"help"`
}

// SettingsOf lists the settings that cmd's flags are, in order.
func SettingsOf(cmd *cobra.Command) []settingLine {
	names := withOwn(StartNames, cmd)
	all := make([]settingLine, len(names))
	for i, name := range names {
		f := cmd.Flags().Lookup(name)
		all[i] = settingLine{Key: base.KeyOf(name), Env: base.EnvOf(name), Flag: "--" + name, Type: typeOf(f), Default: strings.Trim(f.DefValue, "[]"), Help: f.Usage}
	}
	return all
}

// typeOf is what kind of TOML value a flag's is.
func typeOf(f *pflag.Flag) string {
	switch t := f.Value.Type(); t {
	case "stringSlice":
		return "list of strings"
	case "int", "int64", "uint", "uint64":
		return "number"
	case "bool":
		return "boolean"
	case "duration":
		return "string, as 10m"
	default:
		return t
	}
}

// tomlOf is text, a flag's value, as the file has it.
func tomlOf(f *pflag.Flag, text string) string {
	switch v := f.Value.(type) {
	case pflag.SliceValue:
		var items []string
		for _, item := range v.GetSlice() {
			items = append(items, strconv.Quote(item))
		}
		return "[" + strings.Join(items, ", ") + "]"
	default:
		if t := v.Type(); t == "int" || t == "bool" {
			return text
		}
		return strconv.Quote(text)
	}
}

func (a *app) configDescribe() *cobra.Command {
	return &cobra.Command{
		Use:   "describe",
		Short: "Print a commented TOML file with all settings and their defaults",
		Long: "Print a TOML file with every setting of start, what it means, its environment variable and its default.\n" +
			"All are commented out: the file as it is changes nothing.",
		Example: "  ringcore config describe >ringcore.toml",
		RunE: func(*cobra.Command, []string) error {
			of := &cobra.Command{}
			a.newSettings(of)
			all := SettingsOf(of)
			if a.JSON() {
				return a.PrintJSON(all)
			}
			fmt.Fprint(a.Out, a.Named("# Settings of a node: ringcore start --config FILE\n# A flag counts before the environment variable, and that before this file.\n"))
			for _, s := range all {
				f := of.Flags().Lookup(s.Flag[2:])
				fmt.Fprintf(a.Out, "\n# %s\n# %s, %s\n# %s = %s\n", s.Help, s.Flag, s.Env, s.Key, tomlOf(f, f.DefValue))
			}
			return nil
		},
	}
}

func (a *app) configCheck() *cobra.Command {
	return &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a settings file; exit code 2 if it is invalid",
		Long: `Validate a settings file together with the environment. This does not check whether ports are free
or directories are writable.`,
		RunE: func(_ *cobra.Command, args []string) error {
			of := &cobra.Command{Use: "start"}
			s := a.newSettings(of)
			if err := of.Flags().Set("config", args[0]); err != nil {
				return err
			}
			if _, err := s.layer(a, of); err != nil {
				return err
			}
			s.cfg.Dir = cmp.Or(s.cfg.Dir, ".") // it may be given as a flag
			if err := s.check(); err != nil {
				return err
			}
			return a.Done(args[0]+": ok", map[string]any{"file": args[0], "ok": true})
		},
	}
}

func (a *app) configShow() *cobra.Command {
	var s *startSettings
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Print the effective settings and their sources",
		Long: `Print the settings that start would use with the same flags, environment and file, and their
sources.`,
		Example: "  ringcore config show --config ringcore.toml\n  RINGCORE_ZONE=a ringcore config show --data-dir n1 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, err := s.layer(a, cmd)
			if err != nil {
				return err
			}
			if s.cfg.JoinToken != "" {
				s.cfg.JoinToken = "(hidden)"
			}
			all := SettingsOf(cmd)
			rows := base.Rows{}
			for i, name := range withOwn(StartNames, cmd) {
				f := cmd.Flags().Lookup(name)
				all[i].From = cmp.Or(from[name], "default")
				all[i].Value = f.Value.String()
				if list, ok := f.Value.(pflag.SliceValue); ok {
					all[i].Value = list.GetSlice()
				}
				rows.Add(all[i].Key, tomlOf(f, f.Value.String()), all[i].From)
			}
			return a.Table(all, "KEY VALUE FROM", rows)
		},
	}
	s = a.newSettings(cmd)
	return cmd
}
