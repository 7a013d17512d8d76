// Package agekey is the store.Keyring of filippo.io/age. Only the command line imports it.
//
// Each file is encrypted by itself, so that the age program can decrypt it. The package starts no goroutine, and
// never puts a secret key into an error.
package agekey
