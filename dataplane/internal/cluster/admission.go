package cluster

import (
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Admit returns the verdict on an operation at the router, where only a resize can stop it.
func Admit(g *ring.Ring, kind admission.Kind) admission.Verdict {
	return admission.Decide(&admission.Facts{Resize: g.Policy.Split.Phase}, admission.Request{Kind: kind})
}
