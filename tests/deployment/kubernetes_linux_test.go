package deployment

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringcore/ringcore/internal/testkit/deployed"
)

// kubernetes is a namespace, and the terminal of its operator.
type kubernetes struct {
	*deployed.Namespace
	s    *site
	name string
	dir  string         // the operator's working directory
	host *deployed.Host // where the operator's commands run: a port-forward leads into the pod
}

func newKubernetes(s *site, name string) *kubernetes {
	k := &kubernetes{Namespace: s.Namespace(name), s: s, name: name, dir: s.NewDir("operator"), host: s.NewHost("laptop")}
	write(s.t, k.dir, "backup.key", s.archiveKey)
	write(s.t, k.dir, "archive.env", "ARCHIVE_URL="+archiveURL)
	return k
}

// follow runs commands of the manual.
func (k *kubernetes) follow(lines []string) {
	for _, line := range lines {
		line = strings.ReplaceAll(line, ".default.", "."+k.name+".")
		k.s.Logf("$ %s", line)
		switch args := words(line); args[0] + " " + args[1] {
		case "kubectl create":
			k.createSecret(args[4], args[5])
		case "kubectl apply":
			k.Apply(k.s.file(filepath.Base(args[3])))
		case "kubectl port-forward":
			k.host = k.Instance(args[2]).Host
		case "kubectl rollout":
			k.Rollout(0)
		case "age-keygen -o": // both sites have the key already
		case "ringcore cluster":
			k.s.found(k, func() (string, error) { return k.run(args...) })
		default:
			_, err := k.run(args...)
			must(k.s.t, err)
		}
	}
}

func (k *kubernetes) run(args ...string) (string, error) {
	return k.s.Run(k.host, firstImage, k.dir, args...)
}

func (k *kubernetes) createSecret(name, source string) {
	flag, path, _ := strings.Cut(source, "=")
	secret := map[string]string{}
	files, notFolder := os.ReadDir(filepath.Join(k.dir, path))
	switch {
	case flag == "--from-env-file":
		variable, value, _ := strings.Cut(read(k.s.t, k.dir, path), "=")
		secret[variable] = value
	case notFolder != nil:
		secret[path] = read(k.s.t, k.dir, path)
	default:
		for _, f := range files {
			secret[f.Name()] = read(k.s.t, k.dir, path, f.Name())
		}
	}
	k.Secrets[name] = secret
}

func (k *kubernetes) install() {
	k.follow(commands(listings(k.s.t, deployPage, "Kubernetes", "sh")[0]))
}

func (k *kubernetes) startArchiver() *deployed.Instance {
	k.follow(headerCommands(k.s.file("kubernetes-archiver.yaml")))
	return k.Instance("ringcore-archiver")
}

func (k *kubernetes) deploy(image string, nodes int) {
	k.Apply(strings.ReplaceAll(k.s.file("kubernetes.yaml"), firstImage, image))
	k.Rollout(len(k.Nodes()) - nodes)
}

// admin forwards to the first pod that is a member, or else to any.
func (k *kubernetes) admin(line string) (string, error) {
	k.host = nil
	for _, name := range k.Nodes() {
		if pod := k.Instance(name); pod != nil {
			k.host = pod.Host
			if clusterIn(k.Volume(name)) != "" {
				break
			}
		}
	}
	if k.host == nil {
		return "", errors.New("there is no pod")
	}
	return k.run(words(line + " --certs-dir certs")...)
}

func (k *kubernetes) credentials() (dir, serverName string) {
	return filepath.Join(k.dir, "certs"), "ringcore-client"
}

func (k *kubernetes) scrapeConfig() string {
	return listings(k.s.t, metricsPage, "Metrics", "yaml")[1]
}

func (k *kubernetes) recoverThirdNode() {
	k.Scale(0)
	k.Apply(listings(k.s.t, deployPage, recoveryHeading, "yaml")[0])
	k.Scale(3)
}
