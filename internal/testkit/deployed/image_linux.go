package deployed

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// nonroot is the user of distroless images.
const nonroot = 65532

// Image is what a container starts from.
type Image struct {
	Files           map[string]string // this machine's files and folders, by their path in the image
	Owned           []string          // the paths that belong to User
	User            int
	Env             []string
	Entrypoint, Cmd []string
}

// MachineTools is an image with the programs of this machine.
func MachineTools() Image {
	image := Image{Files: map[string]string{}, User: nonroot, Env: []string{"PATH=/usr/bin:/bin"}}
	for _, dir := range []string{"/usr", "/bin", "/lib", "/lib64"} {
		if _, err := os.Stat(dir); err == nil {
			image.Files[dir] = dir
		}
	}
	return image
}

// command applies the rule of Docker and Kubernetes: a new entrypoint also drops the image's arguments.
func (i Image) command(entrypoint, args []string) []string {
	switch {
	case entrypoint != nil:
		return slices.Concat(entrypoint, args)
	case args != nil:
		return slices.Concat(i.Entrypoint, args)
	}
	return slices.Concat(i.Entrypoint, i.Cmd)
}

// Build follows the Dockerfile in a folder. Its first stage has stage as its root directory, but RUN uses this
// machine's shell and Go, and so must write only to relative paths.
func Build(folder, stage string) (Image, error) {
	text, err := os.ReadFile(filepath.Join(folder, "Dockerfile"))
	if err != nil {
		return Image{}, err
	}
	b := build{folder: folder, stage: stage}
	for line := range strings.Lines(string(text)) {
		instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if err := b.follow(instruction, rest); err != nil {
			return Image{}, fmt.Errorf("%s %s: %w", instruction, rest, err)
		}
	}
	return b.Image, nil
}

type build struct {
	Image
	folder, stage, workDir string
}

func (b *build) follow(instruction, rest string) error {
	switch instruction {
	case "", "#", "EXPOSE", "VOLUME":
	case "FROM":
		b.Image = Image{Files: map[string]string{}}
		if strings.HasSuffix(rest, ":nonroot") {
			b.User = nonroot
		}
	case "WORKDIR":
		b.workDir = filepath.Join(b.stage, rest)
	case "COPY":
		return b.copy(strings.Fields(rest))
	case "RUN":
		cmd := exec.Command("sh", "-c", rest)
		cmd.Dir = b.workDir
		cmd.Stderr = os.Stderr
		return cmd.Run()
	case "ENV":
		b.Env = append(b.Env, strings.Fields(rest)...)
	case "ENTRYPOINT":
		return json.Unmarshal([]byte(rest), &b.Entrypoint)
	case "CMD":
		return json.Unmarshal([]byte(rest), &b.Cmd)
	default:
		return fmt.Errorf("%s is not played", instruction)
	}
	return nil
}

func (b *build) copy(words []string) error {
	from, to := words[len(words)-2], words[len(words)-1]
	if !strings.HasPrefix(words[0], "--from=") {
		return os.CopyFS(filepath.Join(b.workDir, to), os.DirFS(filepath.Join(b.folder, from)))
	}
	b.Files[to] = filepath.Join(b.stage, from)
	if slices.Contains(words, "--chown=nonroot:nonroot") {
		b.Owned = append(b.Owned, to)
	}
	return nil
}
