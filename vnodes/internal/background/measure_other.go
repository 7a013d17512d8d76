//go:build !linux

package background

// Measure runs work. This system does not count the reads of a thread, so they are free.
func Measure(work func()) Cost {
	work()
	return Cost{}
}
