package base

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// Build describes how the binary was built.
type Build struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Time     string `json:"time,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
	Protocol int    `json:"protocol"` // of the wire
}

// Build describes this binary.
func (a *App) Build() Build {
	b := Build{Version: cmp.Or(a.Program.Config.Version, "(devel)"), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, Protocol: wire.Version}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	b.Version = cmp.Or(a.Program.Config.Version, info.Main.Version, b.Version)
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Revision = s.Value
		case "vcs.time":
			b.Time = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

func (a *App) versionLine() string {
	b, toolkit := a.Build(), ""
	if a.Name() != stockName {
		toolkit = ", Ringcore " + ringcore.Version()
	}
	return fmt.Sprintf("%s %s%s, %s %s, wire protocol %d", a.Name(), b.Version, toolkit, b.Go, b.Platform, b.Protocol)
}

func (a *App) versionCommand() *cobra.Command {
	return Command("version", "Print the version and build information", func(*cobra.Command, []string) error {
		return a.Done(a.versionLine(), a.Build())
	})
}

// MemberVersion is the version as other members see it.
func (b Build) MemberVersion() string {
	version := strings.Trim(b.Version, "()")
	if version == "devel" && len(b.Revision) >= 8 {
		version += "-" + b.Revision[:8]
	}
	return version
}
