package testenv

import (
	"hash/fnv"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
)

// Seed is what all random choices of a test follow from: RINGCORE_SIM_SEED, or 1. Only make shake and make soak try
// other seeds.
func Seed(t testing.TB) uint64 {
	t.Helper()
	return SeedOr(t, 1)
}

// SeedOr is Seed with another default.
func SeedOr(t testing.TB, fallback uint64) uint64 {
	t.Helper()
	return setting(t, "RINGCORE_SIM_SEED", fallback, func(s string) (uint64, error) { return strconv.ParseUint(s, 10, 64) })
}

// generators maps each running test to its *rand.Rand.
var generators sync.Map

// Rand returns the test's random numbers, which follow from Seed and the test's name. It is safe for concurrent use.
func Rand(t testing.TB) *rand.Rand {
	if r, ok := generators.Load(t); ok {
		return r.(*rand.Rand)
	}
	r, known := generators.LoadOrStore(t, NewRand(Seed(t), t.Name()))
	if !known {
		t.Cleanup(func() { generators.Delete(t) })
	}
	return r.(*rand.Rand)
}

// NewRand returns random numbers that follow from a seed and a name. It is safe for concurrent use.
func NewRand(seed uint64, name string) *rand.Rand {
	hash := fnv.New64()
	_, _ = hash.Write([]byte(name)) // never fails
	return rand.New(&sharedSource{source: rand.NewPCG(seed, hash.Sum64())})
}

// Below returns one of the test's random numbers, from 0 to below n.
func Below[N ~int | ~int64](t testing.TB, n N) N { return N(Rand(t).Int64N(int64(n))) }

type sharedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *sharedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
