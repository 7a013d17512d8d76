// Package otlp exports a node's spans to an OpenTelemetry collector, by OTLP over HTTP.
package otlp
