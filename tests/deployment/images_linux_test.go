package deployment

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/deployed"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

const (
	firstImage    = "shop:local"
	secondImage   = "shop:2"         // the same program
	canaryImage   = "shop:canary"    // with one more service
	releasedImage = "ringcore:local" // the program on the released Ringcore, under the name that the released files have
)

const canarySource = `package main

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

func init() {
	add := typed.Command[int, int]{Service: "likes", Name: "add"}.By(typed.Update(func(_ *ringcore.Tx, sum *int, n int) (int, error) {
		*sum += n
		return *sum, nil
	}))
	get := typed.Query[none, int]{Service: "likes", Name: "get"}.By(typed.Read(func(_ *ringcore.Tx, sum int, _ none) (int, error) {
		return sum, nil
	}))
	services = append(services, typed.Service("likes", add, get))
}
`

// provided returns the path of something that the soak's job has prepared.
func provided(t *testing.T, name string) string {
	path, err := filepath.EvalSymlinks(testenv.Program(t, name, "make soak NAME=deployment"))
	must(t, err)
	return path
}

// buildImages makes the module dir/shop, and lists the images that the scenarios need in dir/images.json.
func buildImages(t *testing.T, dir string, scenarios []string) {
	needs := func(word string) bool { return strings.Contains(strings.Join(scenarios, " "), word) }
	images := map[string]deployed.Image{}
	build := func(tag, module string) {
		t.Log("building", tag)
		image, err := deployed.Build(module, filepath.Join(dir, strings.ReplaceAll(tag, ":", "-")))
		must(t, err)
		image.Env = append(image.Env, fmt.Sprint("RINGCORE_PARTITIONS=", testenv.Count(t, 16))) // many clusters share the machine
		images[tag] = image
	}
	module := newModule(t, dir, checkout)
	build(firstImage, module)
	second := images[firstImage]
	second.Env = slices.Concat(second.Env, []string{"BUILD=2"})
	images[secondImage] = second
	if needs("canary") {
		write(t, module, "likes.go", canarySource)
		build(canaryImage, module)
	}
	if needs("released") {
		build(releasedImage, newModule(t, filepath.Join(dir, "released"), provided(t, "released")))
	}
	text, err := json.Marshal(images)
	must(t, err)
	write(t, dir, "images.json", string(text))
}

// newModule follows the manual up to docker build, with the Ringcore in source.
func newModule(t *testing.T, dir, source string) string {
	source, err := filepath.Abs(source)
	must(t, err)
	must(t, os.MkdirAll(dir, 0o755))
	for _, line := range commands(strings.Join(listings(t, deployPage, "Build an image", "sh"), "")) {
		args := words(line)
		switch args[0] {
		case "cd":
			dir = filepath.Join(dir, args[1])
			write(t, dir, "main.go", listings(t, deployPage, "Build an image", "go")[0])
			continue
		case "docker":
			continue
		case "ringcore":
			args[0] = provided(t, "ringcore")
			args = append(args, "--source", source)
		}
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	return dir
}
