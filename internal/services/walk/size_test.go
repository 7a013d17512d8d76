package walk

import (
	"slices"
	"testing"
	"time"
)

func TestBatchesShrinkOnlyIfThatHelps(t *testing.T) {
	quick := func(size int) time.Duration { return time.Duration(size) * time.Millisecond }
	slowCode := func(size int) time.Duration { return time.Duration(size) * 400 * time.Millisecond }
	slowDisk := func(size int) time.Duration { return time.Duration(min(size, 2)) * 600 * time.Millisecond }
	s := newSizer(nil)
	for _, phase := range []struct {
		name string
		took func(size int) time.Duration
		want []int
	}{
		{"slow code", slowCode, []int{1, 1, 2, 3, 3}},
		{"all is quick", quick, []int{3, 6, 12, 16, 16}},
		{"the disk turns slow", slowDisk, []int{16, 6, 2, 1, 1, 2, 3, 4, 6, 9, 13, 16, 16}},
	} {
		var sizes []int
		for range phase.want {
			sizes = append(sizes, s.size)
			s.note(phase.took(s.size))
		}
		if !slices.Equal(sizes, phase.want) {
			t.Errorf("%s: sizes %v, want %v", phase.name, sizes, phase.want)
		}
	}
}
