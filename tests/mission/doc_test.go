// Package mission has the stories of make test: one on three nodes for each thing that Ringcore is for. They use only
// the public API.
package mission
