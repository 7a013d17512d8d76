// Package overload has the stories in which a key, a handler or a link gets more than it can take.
package overload
