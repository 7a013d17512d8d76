package host

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/repair"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// The types that a Manager is given.
type (
	Config        = env.Config
	Rings         = env.Rings
	Transfers     = env.Transfers
	Session       = journal.Session
	GCWatermarks  = env.GCWatermarks
	WatermarkRise = env.WatermarkRise
	Registry      = env.Registry
	Inventory     = env.Inventory
	Dialer        = env.Dialer
	Stream        = env.Stream
	Sender        = env.Sender
)

// The types in which its parts report.
type (
	GroupStatus   = exact.GroupStatus
	GroupCounts   = exact.GroupCounts
	Progress      = transfer.Progress
	Fault         = env.Fault
	FaultState    = env.FaultState
	FaultCounts   = repair.FaultCounts
	CompareCounts = repair.CompareCounts
	CompareTally  = repair.CompareTally
	ComparedPlace = repair.ComparedPlace
	RepairReport  = repair.RepairReport
	RepairRun     = repair.RepairRun
)

// The states of a Fault.
const (
	FaultCorrupt    = env.FaultCorrupt
	FaultRebuilding = env.FaultRebuilding
)

// ExactCapability is in use once a cluster has had an exact bucket.
const ExactCapability = exact.Capability

// The node's clock and its journal.
type (
	Clock       = clock.Clock
	Reserver    = clock.Reserver
	Journal     = journal.Journal
	SessionNote = journal.SessionNote
)

// ErrClockAhead reports a stamp too far ahead of this node's clock.
var ErrClockAhead = clock.ErrAhead

// NewClock makes the clock of node, 16 hexadecimal digits. now is the wall clock, time.Now if nil.
func NewClock(node ring.NodeID, now func() time.Time, reserve Reserver) (*Clock, error) {
	return clock.New(node, now, reserve)
}

// OpenJournal opens or creates the journal at path.
func OpenJournal(path string) (*Journal, error) { return journal.Open(path) }

// MemoryJournal returns a journal without a file.
func MemoryJournal() *Journal { return journal.Memory() }
