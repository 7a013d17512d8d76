// Package decode reads an author's stored values, and notices when a release has changed their type.
package decode
