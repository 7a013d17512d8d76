package base

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// envPrefix begins the environment variable of every setting: RINGCORE_DATA_DIR
// stands for --data-dir, as data_dir does in the file.
const envPrefix = "RINGCORE_"

// Layer fills the flags of cmd called names that were not given on the command
// line: from the environment, else from the TOML file if one is named. What is
// left keeps its default. It returns where each value that is no default comes from.
func (a *App) Layer(cmd *cobra.Command, names []string, file string) (from map[string]string, err error) {
	settings, err := readConfig(file, names)
	if err != nil {
		return nil, err
	}
	flags := cmd.Flags()
	from = make(map[string]string)
	for _, name := range names {
		if flags.Changed(name) {
			from[name] = "flag"
			continue
		}
		key := KeyOf(name)
		env := EnvOf(name)
		if value := a.Getenv(env); value != "" {
			if err := flags.Set(name, value); err != nil {
				return nil, Usagef("see "+cmd.CommandPath()+" --help", "environment variable %s: %w", env, err)
			}
			from[name] = env
		} else if value, ok := settings[key]; ok {
			if err := flags.Set(name, value); err != nil {
				return nil, Usagef("ringcore config describe explains every key", "config file %s: %s: %w", file, key, err)
			}
			from[name] = file
		}
	}
	return from, nil
}

// NoteMisspelt tells of environment variables that are no settings and look like one. Others
// with the prefix may be there for good reasons: Kubernetes sets RINGCORE_PORT for a service
// of that name.
func (a *App) NoteMisspelt(environ, names []string) {
	known := []string{EnvOf("config"), EnvOf("endpoint"), EnvOf("token"), EnvOf("token-file"), EnvOf("context"), EnvOf("contexts-file")}
	for _, name := range names {
		known = append(known, EnvOf(name))
	}
	for _, pair := range environ {
		env, value, _ := strings.Cut(pair, "=")
		if value == "" || !strings.HasPrefix(env, envPrefix) || slices.Contains(known, env) {
			continue
		}
		if near := Nearest(env, known); near != "" {
			a.Note("environment variable %s is no setting and does nothing: did you mean %s?", env, near)
		}
	}
}

// KeyOf is the key in the file of the flag called name.
func KeyOf(name string) string { return strings.ReplaceAll(name, "-", "_") }

// EnvOf is the environment variable of the flag called name.
func EnvOf(name string) string { return envPrefix + strings.ToUpper(KeyOf(name)) }

// readConfig reads a TOML file of one level. Its keys are the names of flags with
// underscores; a key that is none of them is refused.
func readConfig(file string, names []string) (map[string]string, error) {
	if file == "" {
		return nil, nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, Usagef("ringcore config describe >"+file+" writes one", "read the config: %w", err)
	}
	if text, err = document.Text(text); err != nil {
		return nil, Usagef("", "config file %s: %w", file, err)
	}
	var doc map[string]any
	if _, err := toml.Decode(string(text), &doc); err != nil {
		return nil, Usagef(syntaxHint(string(text)), "config file %s: %w", file, err)
	}
	known := make([]string, len(names))
	for i, name := range names {
		known[i] = KeyOf(name)
	}
	settings := make(map[string]string, len(doc))
	for _, key := range slices.Sorted(maps.Keys(doc)) {
		if !slices.Contains(known, key) {
			return nil, Usagef(keyHint(key, known), "config file %s: unknown key %q", file, key)
		}
		if settings[key], err = settingText(doc[key]); err != nil {
			return nil, Usagef("", "config file %s: %s: %w", file, key, err)
		}
	}
	return settings, nil
}

// syntaxHint names what editors and copying from a page do to a TOML file.
func syntaxHint(text string) string {
	switch {
	case strings.Contains(text, "\r") && !strings.Contains(text, "\n"):
		return "the lines end with CR alone: save the file with LF or CRLF"
	case strings.Contains("\n"+text, "\n```"):
		return "remove the Markdown code fence (```)"
	case strings.ContainsAny(text, "\u00a0“”"):
		return "the file has no-break spaces or typographic quotes: use plain ones"
	}
	return "a line is key = value, text in quotes; ringcore config describe prints a file that is right"
}

// settingText is a TOML value as it would stand on the command line.
func settingText(v any) (string, error) {
	switch v := v.(type) {
	case string:
		return v, nil
	case int64, bool, float64:
		return fmt.Sprint(v), nil
	case []any:
		items := make([]string, len(v))
		for i, item := range v {
			s, ok := item.(string)
			if !ok {
				return "", fmt.Errorf("%v in the list is no string", item)
			}
			items[i] = s
		}
		return strings.Join(items, ","), nil
	}
	return "", fmt.Errorf("a string, number, boolean or list of strings is needed, not %T", v)
}

// keyHint says which keys there are, and first that which key was meant to be.
func keyHint(key string, known []string) string {
	hint := "the keys are " + strings.Join(known, ", ")
	if near := Nearest(key, known); near != "" {
		hint = "did you mean " + near + "? " + hint
	}
	return hint
}

// Nearest is the one of words that word was probably meant to be, or nothing.
func Nearest(word string, words []string) string {
	guess := &cobra.Command{SuggestionsMinimumDistance: 2}
	for _, w := range words {
		guess.AddCommand(&cobra.Command{Use: w, Run: func(*cobra.Command, []string) {}})
	}
	if near := guess.SuggestionsFor(word); len(near) > 0 {
		return near[0]
	}
	return ""
}

// ParseRate reads a number of bytes, as 64MiB; 0 if s is empty.
func ParseRate(s string) (int64, error) {
	if s == "" {
		return 0, nil
	}
	m, err := storage.ParseMark(s)
	if err != nil || m.Bytes <= 1 {
		return 0, fmt.Errorf("%q: write bytes, as 64MiB", s)
	}
	return m.Bytes, nil
}

// TestEnv must be 1 for the other environment variables of tests to count, so that none is set by accident.
const TestEnv = "RINGCORE_TEST"
