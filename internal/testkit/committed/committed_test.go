package committed

import "testing"

func TestContradictions(t *testing.T) {
	for _, c := range []struct {
		index, term uint64
		fits        bool
	}{
		{10, 2, true},
		{15, 2, true},
		{15, 3, true},
		{21, 3, true},
		{21, 4, true},
		{10, 3, false},
		{20, 2, false},
		{15, 4, false},
		{21, 2, false},
	} {
		var l Log
		if l.Apply(10, 2) != nil || l.Apply(20, 3) != nil {
			t.Fatal("one log is refused")
		}
		if err := l.Apply(c.index, c.term); (err == nil) != c.fits {
			t.Errorf("entry %d of term %d: %v", c.index, c.term, err)
		}
	}
}
