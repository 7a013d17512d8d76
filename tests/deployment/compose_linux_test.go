package deployment

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/ringcore/ringcore/internal/testkit/deployed"
)

// compose is a project, and the terminal of its operator.
type compose struct {
	*deployed.Project
	s *site
}

// follow runs commands of the manual.
func (c *compose) follow(lines []string) {
	for _, line := range lines {
		c.s.Logf("$ %s", line)
		switch args := words(line); {
		case line == "docker compose up -d":
			c.Up()
		case strings.HasPrefix(line, "docker compose stop "):
			c.Stop(args[3])
		case strings.HasPrefix(line, "docker compose start "):
			c.Start(args[3])
		case strings.HasPrefix(line, "docker compose run --rm --no-deps "):
			_, err := c.Run(args[5], args[6:]...)
			must(c.s.t, err)
		case strings.HasSuffix(line, " cluster init"):
			c.s.found(c, func() (string, error) { return c.Run(args[4], args[5:]...) })
		case strings.HasPrefix(line, "docker compose up --no-deps --wait "):
			c.Start(args[5])
			c.Instance(args[5]).AwaitReady()
		default:
			c.s.t.Fatalf("%s is not played", line)
		}
	}
}

func (c *compose) install() {
	c.Load(c.s.file("compose.yaml"))
	c.follow(commands(listings(c.s.t, deployPage, "Docker Compose", "sh")[0]))
}

// startArchiver uses the service admin, since the file has no archiver.
func (c *compose) startArchiver() *deployed.Instance {
	key := filepath.Join(c.Volume("authority"), "backup.key")
	must(c.s.t, os.WriteFile(key, []byte(c.s.archiveKey), 0o600))
	must(c.s.t, os.Chown(key, c.s.Images[firstImage].User, -1))
	return c.Detach("admin", "backup", "--follow", "--key-file", "/data/backup.key", archiveURL)
}

func (c *compose) deploy(image string, nodes int) {
	c.Load(strings.ReplaceAll(c.s.file("compose.yaml"), firstImage, image))
	c.follow(commands(listings(c.s.t, deployPage, "Docker Compose", "sh")[1])[:nodes])
}

func (c *compose) admin(line string) (string, error) { return c.Run("admin", words(line)[1:]...) }

func (c *compose) credentials() (dir, serverName string) { return c.Volume("authority"), "localhost" }

func (c *compose) scrapeConfig() string { return listings(c.s.t, metricsPage, "Metrics", "yaml")[0] }

func (c *compose) recoverThirdNode() {
	c.follow(commands(listings(c.s.t, deployPage, recoveryHeading, "sh")[0]))
}
