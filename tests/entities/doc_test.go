// Package entities holds stories about what a service keeps for its keys: maps, replies to idempotent calls, and
// state in fields.
package entities
