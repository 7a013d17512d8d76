package replay

import (
	"fmt"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Show notes the beginning of a step's arguments in Shown. The journal has only their digest, so a dry run must compute
// them again. If this release computes others, they are left out.
func (r *Replay) Show(s *record.Step, args Arguments) {
	if encoded := args.encode(); digestOf(s.Target, encoded) == s.Digest {
		r.Shown[s.Index] = fmt.Sprintf("%.300s", encoded)
	}
}
