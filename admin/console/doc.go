// Package console is the web console that every node serves at /: embedded HTML, CSS and JavaScript
// modules, with no build step and no external resources.
//
// A [Console] serves the files. The page uses only the public HTTP API of package admin. It runs under
// default-src 'self' and Trusted Types, and renders all data as text nodes, never as markup. The package
// keeps no state and starts no goroutine.
package console
