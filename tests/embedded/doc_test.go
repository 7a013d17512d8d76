// Package embedded has the stories of a node inside another program: with its Prometheus registry, its OpenTelemetry
// provider, its global state and its linker.
package embedded
