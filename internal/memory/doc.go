// Package memory knows how much memory this process may use, and how a node shares it out.
package memory
