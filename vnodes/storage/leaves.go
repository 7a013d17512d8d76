package storage

// Leaves is a set of leaves of a Tree.
type Leaves [1 << treeBits / 8]byte

func (s *Leaves) Has(leaf int) bool { return s[leaf/8]&(1<<(leaf%8)) != 0 }

func (s *Leaves) Set(leaf int) { s[leaf/8] |= 1 << (leaf % 8) }

func (s *Leaves) Empty() bool { return *s == Leaves{} }

// AllLeaves has every leaf.
func AllLeaves() (s Leaves) {
	for i := range s {
		s[i] = 0xff
	}
	return s
}

// Intersect takes what is not in o out of s.
func (s *Leaves) Intersect(o *Leaves) {
	for i := range s {
		s[i] &= o[i]
	}
}

// Differing are the leaves in which a and b differ.
func Differing(a, b *Tree) (s Leaves) {
	for i := range a {
		if a[i] != b[i] {
			s.Set(i)
		}
	}
	return s
}

// Holds reports whether key falls to one of s.
func (s *Leaves) Holds(key []byte) bool { return s.Has(LeafOf(key)) }

// Add adds the leaves of o to s.
func (s *Leaves) Add(o *Leaves) {
	for i := range s {
		s[i] |= o[i]
	}
}

// ParseLeaves reads a stored set.
func ParseLeaves(b []byte) (s Leaves, ok bool) {
	return s, copy(s[:], b) == len(s) && len(b) == len(s)
}
