package scaffold

import (
	"io/fs"
	"regexp"
	"strings"
)

// A package can embed only what is below it, so template/deploy has copies.
//go:generate sh -c "ls template/deploy | xargs -I NAME cp ../../../deploy/NAME template/deploy"

var separators = regexp.MustCompile(`[_-]+`)

// dockerName is the module's name without the runs of separators, and the last one, that Docker would refuse.
func (m module) dockerName() string {
	return strings.TrimSuffix(separators.ReplaceAllString(m.Name, "-"), "-")
}

// Image names the module's container image.
func (m module) Image() string { return m.dockerName() + ":local" }

// addDeployFiles adds Ringcore's own files for Compose and Kubernetes, with the module's image in them.
func (m module) addDeployFiles(files map[string][]byte) error {
	adapt := strings.NewReplacer(
		"ringcore:local", m.Image(),
		" -f deploy/Dockerfile", "",
		"deploy/Dockerfile", "Dockerfile",
		// Compose would name the project after the folder, and so give all programs the same volumes.
		"\nx-image:", "\nname: \""+m.dockerName()+"\"\n\nx-image:",
	)
	names, err := fs.Glob(templates, "template/deploy/*")
	if err != nil {
		return err
	}
	for _, name := range names {
		text, err := templates.ReadFile(name)
		if err != nil {
			return err
		}
		files[strings.TrimPrefix(name, "template/")] = []byte(adapt.Replace(string(text)))
	}
	return nil
}
