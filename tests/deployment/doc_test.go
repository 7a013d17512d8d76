// Package deployment has the soak of the files in deploy/: make soak NAME=deployment. It follows
// docs/operate/deploy.md from ringcore new to a cluster under Kubernetes or Compose, as package deployed plays them.
// Each scenario then runs in real time, under a light load, with an archive and a standby.
package deployment
