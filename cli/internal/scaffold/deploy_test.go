package scaffold

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

func TestDeployFilesAreCopies(t *testing.T) {
	copies, err := templates.ReadDir("template/deploy")
	must(t, err)
	for _, c := range copies {
		if read(t, "template/deploy", c.Name()) != read(t, "../../../deploy", c.Name()) {
			t.Errorf("deploy/%s has changed: run go generate ./cli/internal/scaffold", c.Name())
		}
	}
}

func TestModuleDeploysItsOwnImage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "my_-shop_")
	if code, out := run(t, dir); code != 0 {
		t.Fatal(out)
	}
	for file, wants := range map[string][]string{
		"Dockerfile":                      {"-t my-shop:local", "#   go mod vendor", " /usr/bin/ringcore\n", "ENV RINGCORE_DATA_DIR=/data RINGCORE_ADDR=0.0.0.0:7400\n"},
		".dockerignore":                   {"**/*.key\n"},
		".gitignore":                      {"*.key\n"},
		"deploy/compose.yaml":             {"\nname: \"my-shop\"\n", "image: my-shop:local", "dockerfile: Dockerfile\n"},
		"deploy/kubernetes.yaml":          {"image: my-shop:local"},
		"deploy/kubernetes-archiver.yaml": {"image: my-shop:local"},
		"deploy/kubernetes-diskless.yaml": {"image: my-shop:local"},
		"deploy/kubernetes-follower.yaml": {"image: my-shop:local"},
	} {
		for _, want := range wants {
			if !strings.Contains(read(t, dir, file), want) {
				t.Errorf("%s lacks %q", file, want)
			}
		}
	}
}
