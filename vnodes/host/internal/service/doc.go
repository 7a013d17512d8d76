// Package service wraps a registered vnodes.Service: which optional interfaces it has, its pure methods with their
// panics caught, where a ring places its slots, and the names of its files. It does no I/O, and a [Service] never
// changes once the host runs.
package service
