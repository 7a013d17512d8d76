package ringcore

import (
	"flag"
	"io"
	"slices"
	"testing"
)

func TestFlags(t *testing.T) {
	parse := func(cfg Config, args ...string) Config {
		fs := flag.NewFlagSet("", flag.ContinueOnError)
		fs.SetOutput(io.Discard)
		cfg.Flags(fs)
		if err := fs.Parse(args); err != nil {
			t.Error(err)
		}
		return cfg
	}
	own := Config{Join: []string{"seed:7400"}, Replicas: 5}
	if got := parse(own); !slices.Equal(got.Join, own.Join) || got.Replicas != 5 || got.Addr != "127.0.0.1:7400" {
		t.Errorf("the program's own: %+v", got)
	}
	got := parse(own, "--join", "a:1,b:1", "--join", "c:1", "--accept-loss", "--weight", "2")
	if !slices.Equal(got.Join, []string{"a:1", "b:1", "c:1"}) || !got.AcceptLoss || got.Weight != 2 {
		t.Errorf("flags: %+v", got)
	}
}
