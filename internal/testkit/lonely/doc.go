// Package lonely is the world of a host without other nodes, for vnodetest and the sandbox of ringcoretest.
package lonely
