package hints

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// leaseMessage is the body of OpHolds, which announces a lease. The owner answers OwnerUp. With
// Sole, so does a member that reaches the owner; any other answers with its notes of the
// owner's holders. HandOver asks for the member's own hints for a slot instead.
type leaseMessage struct {
	Owner    ring.NodeID `json:"owner"`
	Holder   ring.NodeID `json:"holder"`
	Note     *holderNote `json:"note,omitempty"`
	Sole     bool        `json:"sole,omitempty"`
	HandOver *slotName   `json:"hand_over,omitempty"`
}

// slotName names a slot of the owner that a message is about.
type slotName struct {
	Service   string         `json:"service"`
	Partition ring.Partition `json:"partition"`
}

// hintsFor is the body of OpHintsFor.
type hintsFor struct {
	Owner ring.NodeID `json:"owner"` // empty: about all, asked by a newcomer
	Asks  ring.NodeID `json:"asks"`  // the owner itself, or a member that looks whether its note still holds
}

// holdings answers OpHintsFor: what is held for one owner, as one member knows it.
type holdings struct {
	Held  []heldHint                  `json:"held,omitempty"`  // by the member itself
	Notes map[ring.NodeID]*holderNote `json:"notes,omitempty"` // by holder: what the member has noted, its own note included
	Idle  []string                    `json:"idle,omitempty"`  // services that the member does not run now; Held has their hints as damaged

	All      map[ring.NodeID]map[ring.NodeID]*holderNote `json:"all,omitempty"`      // by owner; the answer to a newcomer
	Newcomer bool                                        `json:"newcomer,omitempty"` // the member does not know what the others have noted
}

// heldHint says that a node holds hints for a slot.
type heldHint struct {
	Service   string         `json:"service"`
	Partition ring.Partition `json:"partition"`
	Damaged   bool           `json:"damaged,omitempty"` // some of them cannot be read: they will not come
}

// holds reports whether the member itself holds hints for the slot, and whether they
// are damaged.
func (k *holdings) holds(service string, p ring.Partition) (held, damaged bool) {
	for i := range k.Held {
		if h := &k.Held[i]; h.Partition == p && h.Service == service {
			return true, h.Damaged
		}
	}
	return false, false
}

// announceLease sends OpHolds. With Sole it returns node's notes of the owner's holders.
func announceLease(ctx context.Context, e *env.Env, node ring.NodeID, open *leaseMessage) (notes map[ring.NodeID]*holderNote, err error) {
	if node == open.Owner {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, e.WaitFor(node, leaseTimeout, roundtrip.Stream))
		defer cancel()
	}
	var answer any
	if open.Sole {
		answer = &notes
	}
	_, err = transfer.Ask(ctx, e, node, wire.OpHolds, open, answer)
	return notes, err
}

// askHoldings asks a member what is held for owner, or for all its notes if owner is empty.
func askHoldings(ctx context.Context, e *env.Env, node, owner ring.NodeID) (holdings, ring.Epoch, error) {
	var known holdings
	epoch, err := transfer.Ask(ctx, e, node, wire.OpHintsFor, hintsFor{Owner: owner, Asks: e.Node}, &known)
	return known, epoch, err
}
