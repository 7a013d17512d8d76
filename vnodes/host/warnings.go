package host

import "github.com/ringcore/ringcore/vnodes/host/internal/env"

// Warning is something that a vnode has warned of; see vnodes.Tx.Warn.
type Warning = env.Warning

// WarningKind sums up the warnings of one service and kind.
type WarningKind = env.WarningKind

// WarningMessage is the message with which a new warning is logged. The attribute "text" has its words.
const WarningMessage = env.WarningMessage

// WarningKinds returns the warnings of this node's vnodes by service and kind, in no order.
func (m *Manager) WarningKinds() []WarningKind { return m.env.Warnings.Kinds() }

// Warnings returns those of them that are current.
func (m *Manager) Warnings() (all []Warning) {
	for _, kind := range m.WarningKinds() {
		all = append(all, kind.Current...)
	}
	return all
}
