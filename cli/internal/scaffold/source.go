package scaffold

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"

	"github.com/ringcore/ringcore/cli/internal/base"
)

const (
	modulePath = "github.com/ringcore/ringcore"
	goVersion  = "1.27.0"
)

// source is the Ringcore that a new module depends on. One field is set.
type source struct {
	Version  string `json:"version,omitempty"`  // a published one
	Checkout string `json:"checkout,omitempty"` // an absolute path
}

func (s source) String() string {
	if s.Checkout != "" {
		return "the Ringcore in " + s.Checkout
	}
	return "Ringcore " + s.Version
}

// findSource returns the checkout of --source if there is one, and else what this binary was built from.
func findSource(flag string) (source, error) {
	const hint = "pass --source DIR, where DIR is your clone of https://" + modulePath
	if flag != "" {
		dir, err := filepath.Abs(flag)
		if err != nil || !isCheckout(dir) {
			return source{}, base.Usagef(hint, "%s is no checkout of Ringcore: it has no go.mod of %s", flag, modulePath)
		}
		return source{Checkout: dir}, nil
	}
	if info, ok := debug.ReadBuildInfo(); ok && publishedVersion(info) != "" {
		return source{Version: publishedVersion(info)}, nil
	}
	_, compiled, _, _ := runtime.Caller(0) // not absolute after -trimpath
	binary, _ := os.Executable()
	here, _ := os.Getwd()
	if dir := checkoutAbove(compiled, binary, here); dir != "" {
		return source{Checkout: dir}, nil
	}
	return source{}, base.Usagef(hint, "this binary was built from a checkout of Ringcore, which the module needs and which is not above the binary or the working directory")
}

// publishedVersion returns the version of Ringcore in a binary, if go has downloaded it. Only then is there a
// checksum: a checkout has a version too, made from its commit.
func publishedVersion(info *debug.BuildInfo) string {
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == modulePath && m.Sum != "" && m.Replace == nil {
			return m.Version
		}
	}
	return ""
}

// checkoutAbove returns the first checkout that contains one of the absolute paths; "" if there is none.
func checkoutAbove(paths ...string) string {
	for _, dir := range paths {
		for ; filepath.IsAbs(dir) && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			if isCheckout(dir) {
				return dir
			}
		}
	}
	return ""
}

var (
	moduleLine   = regexp.MustCompile(`(?m)^module ` + regexp.QuoteMeta(modulePath) + `\s*$`)
	requirements = regexp.MustCompile(`(?m)^(?:\t|require )(\S+ v\S+)`)
)

func isCheckout(dir string) bool {
	mod, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	return err == nil && moduleLine.Match(mod)
}

// metricsPin works only in the main module, so Ringcore's own go.mod cannot have it.
const metricsPin = `// This keeps the module building after go get -u: see "Dependencies" in Ringcore's docs/versions.md.
replace github.com/hashicorp/go-metrics => github.com/hashicorp/go-metrics v0.6.1
`

// moduleFiles returns the go.mod of a module with that path. With a checkout it has the checkout's requirements, and
// comes with its go.sum, so that the module builds without go mod tidy and the downloads of that.
func (s source) moduleFiles(path string) (map[string][]byte, error) {
	mod := fmt.Appendf(nil, "module %s\n\ngo %s\n\n%s\n", path, goVersion, metricsPin)
	if s.Checkout == "" {
		return map[string][]byte{"go.mod": fmt.Appendf(mod, "require %s %s\n", modulePath, s.Version)}, nil
	}
	theirs, err := os.ReadFile(filepath.Join(s.Checkout, "go.mod"))
	if err != nil {
		return nil, fmt.Errorf("read the checkout's requirements: %w", err)
	}
	sum, err := os.ReadFile(filepath.Join(s.Checkout, "go.sum"))
	if err != nil {
		return nil, fmt.Errorf("read the checkout's checksums: %w", err)
	}
	mod = fmt.Appendf(mod, "require %s v0.0.0\n\nreplace %[1]s => %s\n\nrequire (\n", modulePath, quotePath(s.Checkout))
	for _, r := range requirements.FindAllSubmatch(theirs, -1) {
		mod = fmt.Appendf(mod, "\t%s // indirect\n", r[1])
	}
	return map[string][]byte{"go.mod": append(mod, ")\n"...), "go.sum": sum}, nil
}

var plainPath = regexp.MustCompile(`^[\w./-]+$`)

// quotePath quotes a path for go.mod, if it needs that.
func quotePath(path string) string {
	if plainPath.MatchString(path) {
		return path
	}
	return strconv.Quote(path)
}
