package e2e

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// An address that cannot be right is refused before anything starts, by start and by config
// check, with what to write instead.
func TestAddressesAreChecked(t *testing.T) {
	for text, want := range map[string]string{
		"advertise = '127.0.0.1:31010'":            "--advertise: \"127.0.0.1:31010\" has a port, and only a host belongs here: write 127.0.0.1",
		"advertise = 'http://n1'":                  "--advertise",
		"advertise = '0.0.0.0'":                    "nobody can dial",
		"join = ['10.0.0.1']":                      "10.0.0.1:7400",
		"join = ['http://127.0.0.1:7400']":         "as 127.0.0.1:7400",
		"join = ['127.0.0.1:7400', '127.0.0.1:0']": "--join",
		"http_addr = '127.0.0.1:7400'":             "--addr and --http-addr",
		"http_addr = '127.0.0.1:7403'":             "--http-addr and --resp-addr",
		"gossip_addr = 'off'":                      "--gossip-addr",
		"resp_addr = '127.0.0.1:redis'":            "--resp-addr",
		"zone = \"a\\u001b[2J\"":                   "--zone",
	} {
		file := writeConfig(t, text)
		if _, got := startWith(t, nil, "--data-dir", "d", "--config", file); got.code != base.ExitUsage || !strings.Contains(got.err, want) {
			t.Errorf("start with %s: %+v, want %s", text, got, want)
		}
		if got := runCLI(t.Context(), nil, "config", "check", file); got.code != base.ExitUsage || !strings.Contains(got.err, want) {
			t.Errorf("config check of %s: %+v, want %s", text, got, want)
		}
	}
	if cfg, got := startWith(t, map[string]string{"RINGCORE_JOIN": "127.0.0.1:7400, n2:7400,"}, "--data-dir", "d"); got.code != base.ExitOK {
		t.Errorf("a list with a space and a comma at its end: %v %+v", cfg.Join, got)
	}
}

// systemd names the folder of a service; anything that is said to the node counts before it.
func TestStateDirectory(t *testing.T) {
	env := map[string]string{"STATE_DIRECTORY": "/var/lib/ringcore:/var/lib/other"}
	if cfg, got := startWith(t, env); got.code != base.ExitOK || cfg.Dir != "/var/lib/ringcore" {
		t.Errorf("%q, %+v", cfg.Dir, got)
	}
	if cfg, got := startWith(t, env, "--config", writeConfig(t, "data_dir = 'mine'")); got.code != base.ExitOK || cfg.Dir != "mine" {
		t.Errorf("%q, %+v", cfg.Dir, got)
	}
}

func TestConfigErrorsNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"name = 'a'\rzone = 'b'\r": "CR alone",
		"```toml\nname = 'a'\n```": "code fence",
		"name =\u00a0'a'":          "no-break",
		"name = “a”":               "typographic",
		"partitions = ''":          "ringcore config describe",
	} {
		if got := runCLI(t.Context(), nil, "config", "check", writeConfig(t, text)); got.code != base.ExitUsage || !strings.Contains(got.err, want) {
			t.Errorf("%q: %+v, want %s", text, got, want)
		}
	}
}
