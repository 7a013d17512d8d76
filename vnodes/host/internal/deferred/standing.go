package deferred

// standing is what a runner believes about who leads its partition. It only decides when the runner asks for a step
// (the command that runs due calls). A wrong belief is safe, because the vnode refuses a step unless it leads.
//
//	any ── a step succeeds ──────────────────→ leading
//	any ── refused, and a leader is named ───→ following ── a command writes a call ─→ leading
//	any ── refused, and no leader is named ──→ leaderless ── a command writes a call → elected
type standing uint8

const (
	following  standing = iota // another replica leads, for all that the runner knows
	leaderless                 // no leader is known
	elected                    // this replica has run a command since it was leaderless, but no step yet
	leading                    // this replica seems to lead
)

// leads reports whether this replica seems to lead.
func (s standing) leads() bool { return s != following && s != leaderless }

// mayElect reports whether the next step may start an election. While a leader is known, that could depose one that is
// merely idle.
func (s standing) mayElect() bool { return s == leaderless || s == elected }

// afterCommand is the standing once a command has run here.
func (s standing) afterCommand() standing {
	switch s {
	case following:
		return leading
	case leaderless:
		return elected
	}
	return s
}
