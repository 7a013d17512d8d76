package ring

import (
	"strconv"
	"testing"
)

func TestParentHoldsTheKeysOfItsChildren(t *testing.T) {
	for _, size := range [][2]int{{8, 8}, {8, 16}, {16, 256}, {8, MaxPartitions}} {
		from, q := size[0], size[1]
		for i := range 2000 {
			h := HashKey("b", []byte(strconv.Itoa(i)))
			if got, want := Locate(h, q).Parent(q, from), Locate(h, from); got != want {
				t.Fatalf("partition %d of %d has the parent %d of %d, and its key was in %d", Locate(h, q), q, got, from, want)
			}
		}
	}
}

func TestChildrenHaveTheirParent(t *testing.T) {
	seen := make(map[Partition]bool)
	for p := range Partition(8) {
		for _, child := range p.Children(8, 64) {
			if child.Parent(64, 8) != p || seen[child] {
				t.Errorf("partition %d has the child %d, whose parent is %d", p, child, child.Parent(64, 8))
			}
			seen[child] = true
		}
	}
}
