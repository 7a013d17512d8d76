package wire

import "fmt"

// Generation identifies an incarnation of a cluster's metadata. N counts the recoveries since
// the cluster was created, and ID distinguishes recoveries with the same N. Nodes of different
// generations exchange nothing but their generation.
type Generation struct {
	N  uint64 `json:"n"`
	ID string `json:"id"`
}

// String formats g for display.
func (g Generation) String() string {
	if g.ID == "" {
		return fmt.Sprint(g.N)
	}
	return fmt.Sprintf("%d (%s)", g.N, g.ID)
}
