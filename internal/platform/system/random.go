package system

import (
	"math/rand/v2"
	"sync/atomic"
)

// A Stream is a series of random numbers for one purpose. In a simulation each follows from the seed by itself, so
// a node's ID does not depend on how many pauses were drawn before it. Secrets come from crypto/rand instead.
type Stream uint8

// The streams.
const (
	Choices    Stream = iota // jitter, and picks among equal nodes
	NodeIDs                  // of nodes and clusters
	RequestIDs               // of requests, sessions and rounds
	StreamCount
)

// Rand returns the stream's generator, which is safe for concurrent use. In a simulation this call is slow, so code
// that draws for each request keeps the result.
func (s Stream) Rand() *rand.Rand {
	if find := findSeeded.Load(); find != nil {
		if seeded := (*find)(s); seeded != nil {
			return seeded
		}
	}
	return unseeded
}

// SeedStreams lets the simulator supply the random numbers. find returns a generator of the calling goroutine's simulation,
// or nil if the goroutine is in none.
func SeedStreams(find func(Stream) *rand.Rand) { findSeeded.Store(&find) }

// findSeeded is nil outside tests. Like virtual time, it reaches code that is given no configuration.
var findSeeded atomic.Pointer[func(Stream) *rand.Rand]

var unseeded = rand.New(runtimeSource{})

type runtimeSource struct{}

func (runtimeSource) Uint64() uint64 { return rand.Uint64() }

// Below returns one of the Choices, from 0 to below n, which must be positive.
func Below[N ~int | ~int64](n N) N { return N(Choices.Rand().Int64N(int64(n))) }

// Hex returns n random bytes, written as 2n hexadecimal digits.
func (s Stream) Hex(n int) string {
	const digits = "0123456789abcdef"
	r := s.Rand()
	text := make([]byte, 2*n)
	for i := range text {
		text[i] = digits[r.IntN(len(digits))]
	}
	return string(text)
}
