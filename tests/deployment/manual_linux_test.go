package deployment

import (
	"regexp"
	"strings"
	"testing"
)

const (
	checkout   = "../.."
	deployPage = "docs/operate/deploy.md"
)

// listings returns those in a language below a heading of the manual.
func listings(t *testing.T, page, heading, language string) (all []string) {
	_, section, _ := strings.Cut(read(t, checkout, page), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1) {
		all = append(all, m[1])
	}
	if len(all) == 0 {
		t.Fatalf("%s has no listing in %s under %q", page, language, heading)
	}
	return all
}

// commands returns the lines of a listing without their remarks, which follow after two spaces.
func commands(listing string) (lines []string) {
	for line := range strings.Lines(listing) {
		line, _, _ = strings.Cut(strings.TrimSpace(line), "  ")
		lines = append(lines, line)
	}
	return lines
}

// headerCommands returns those in the comment at the top of a file.
func headerCommands(file string) (lines []string) {
	for _, m := range regexp.MustCompile(`(?m)^#   (.*)`).FindAllStringSubmatch(file, -1) {
		lines = append(lines, commands(m[1])...)
	}
	return lines
}

func words(line string) []string { return strings.Fields(strings.ReplaceAll(line, "'", "")) }
