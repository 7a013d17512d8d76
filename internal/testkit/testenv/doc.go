// Package testenv decides which tests run in which build, and where they keep their files.
package testenv
