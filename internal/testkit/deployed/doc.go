// Package deployed plays the files of deploy/ with real processes, as Kubernetes and Docker Compose would. It needs
// Linux, root, ip and nft.
//
// A World is a test's own process, in namespaces without a link to the outside. It is the router and the DNS server of
// its Hosts, each a network namespace with an address that is never used again. An Instance is a pod or a Compose
// container: a Host with a process that is probed and restarted. Processes run in a root directory of their own, made
// from an Image. A Namespace reads Kubernetes manifests, and a Project a Compose file; both refuse a field that they do
// not know.
//
// DNS answers, also negative ones, are cached for 30 s. A load balancer learns of each change a second late. Not played
// are scheduling, resource limits, seccomp and .dockerignore; this machine's tools stand in for busybox.
//
// The test's goroutine acts as the controllers. The World owns the goroutines for DNS, the firewall and each Instance,
// and waits for them when the test ends.
package deployed
