// Package gateway calls the methods of services with JSON, and describes them in OpenAPI. It implements
// admin.Gateway, which puts both on HTTP.
//
// A [Gateway] knows the endpoints that vnodes list as a vnodes.Describer. It checks arguments against their Go
// types, passes them on as they are or encodes them as the vnode expects, and turns replies into JSON.
// A schema is the JSON Schema of a Go type.
//
// The package starts no goroutine, checks no rights, and a Gateway never changes.
package gateway
