// Package values tests, with generated types and values, that what was acknowledged reads back as it was written.
package values
