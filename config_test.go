package ringcore_test

import (
	"flag"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
)

func TestFlags(t *testing.T) {
	parse := func(cfg ringcore.Config, args ...string) ringcore.Config {
		fs := flag.NewFlagSet("", flag.ContinueOnError)
		fs.SetOutput(io.Discard)
		cfg.Flags(fs)
		if err := fs.Parse(args); err != nil {
			t.Error(err)
		}
		return cfg
	}
	own := ringcore.Config{Join: []string{"seed:7400"}, Replicas: 5}
	if got := parse(own); !slices.Equal(got.Join, own.Join) || got.Replicas != 5 || got.Addr != "127.0.0.1:7400" {
		t.Errorf("the program's own: %+v", got)
	}
	got := parse(own, "--join", "a:1,b:1", "--join", "c:1", "--accept-loss", "--weight", "2")
	if !slices.Equal(got.Join, []string{"a:1", "b:1", "c:1"}) || !got.AcceptLoss || got.Weight != 2 {
		t.Errorf("flags: %+v", got)
	}
	own.Hold = map[string]int{"plan": 0}
	got = parse(own, "--hold", "metadata=2,exact=0", "--hold", "likes.format=1")
	if !maps.Equal(got.Hold, map[string]int{"metadata": 2, "exact": 0, "likes.format": 1}) || len(own.Hold) != 1 {
		t.Errorf("holds: %v, and the program's own: %v", got.Hold, own.Hold)
	}
}

func TestHoldFlag(t *testing.T) {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	new(ringcore.Config).Flags(fs)
	if err := fs.Set("hold", "metadata"); err == nil || !strings.Contains(err.Error(), "NAME=VERSION") {
		t.Errorf("a hold without a version: %v", err)
	}
	fs = flag.NewFlagSet("", flag.ContinueOnError)
	own := fs.String("hold", "", "the program's own")
	new(ringcore.Config).Flags(fs)
	if err := fs.Set("hold", "x"); err != nil || *own != "x" {
		t.Errorf("the program's own flag is %q: %v", *own, err)
	}
}

// Programs define these after Flags, which would panic if it had them too.
func TestFlagsLeaveOtherNamesToTheProgram(t *testing.T) {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	new(ringcore.Config).Flags(fs)
	for _, name := range []string{"http-addr", "shutdown-delay", "listen"} {
		if fs.Lookup(name) != nil {
			t.Errorf("Flags defines -%s", name)
		}
	}
}
