// Package operate has the simulator's stories about what operators use: TLS, users, the HTTP API, metrics, traces and events.
package operate
