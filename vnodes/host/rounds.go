package host

import (
	"context"
	"encoding/binary"

	"github.com/ringcore/ringcore/vnodes/host/internal/cut"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// A round reads what has changed in the whole cluster, for an archive or a backup.
type (
	// RoundRequest asks for a round.
	RoundRequest = cut.Request
	// RoundFollower describes the reader of a series of rounds.
	RoundFollower = cut.Follower
	// RoundResult describes a round.
	RoundResult = cut.Result
)

// Round runs a round, with all members that are up.
func (m *Manager) Round(ctx context.Context, req *RoundRequest) (RoundResult, error) {
	return m.rounds.Round(ctx, req)
}

// EndRounds has the members forget a follower.
func (m *Manager) EndRounds(ctx context.Context, follower string) { m.rounds.End(ctx, follower) }

// Archived returns the last archive whose rounds this node has taken part in, as of its newest stored round.
func (m *Manager) Archived() RoundFollower { return m.rounds.Archived() }

// FoldSince returns the body of a fold for the records that are stamped at time t or later, with tombstones. It is no
// snapshot, and may emit older records too.
func FoldSince(t uint64) []byte { return binary.BigEndian.AppendUint64([]byte{service.FoldSince}, t) }

// CanSpan reports whether a service's records can be part of a transaction or a message.
func (m *Manager) CanSpan(service string) bool {
	svc, err := m.env.ServiceNamed(service)
	return err == nil && svc.CanSpan()
}
