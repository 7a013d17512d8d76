// Package random holds the seeded random run: whole clusters under load, faults and operations.
package random
