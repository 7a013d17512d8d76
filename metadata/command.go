package metadata

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The versions of Command. A command stays in raft's log, and every node must apply it
// identically: see the rules in docs/maintainers/compatibility.md.
const (
	CommandVersion = 1 // of the commands that every version understands
	newestCommand  = 9 // of those that this version understands, and of State.Format
)

// ElasticVersion is the metadata version that brought resizes, archives and standbys.
const ElasticVersion = 6

// SupersedeVersion is the metadata version that brought superseded primaries and rehearsed promotions.
const SupersedeVersion = 7

// The operations of a Command. They lie in raft's log: append only.
const (
	opBirth     = "birth"     // the first command of a log: the State of a cluster of one
	opJoin      = "join"      // admit a member
	opAddress   = "address"   // a member's new addresses
	opLeave     = "leave"     // a member is to hand over what it owns
	opRebalance = "rebalance" // set the target; joining members become valid
	opBegin     = "begin"     // begin transfers
	opCommit    = "commit"    // commit a transfer
	opAbort     = "abort"     // abort a transfer
	opSettle    = "settle"    // the target is reached
	opExit      = "exit"      // a leaving member owns nothing any more
	opLeft      = "left"      // an exiting member is out of raft
	opVoters    = "voters"    // which members vote
	opDown      = "down"      // an operator says that a member cannot be reached
	opUp        = "up"        // a member that was down can be reached again
	opFloor     = "floor"     // raise tombstone GC watermarks
	opBucket    = "bucket"    // properties of a bucket
	opLimits    = "limits"    // set transfer limits
	opUse       = "use"       // a lasting capability is in use

	opStage      = "stage"       // add a change to the plan
	opClear      = "clear"       // forget the plan
	opCommitPlan = "commit-plan" // apply the staged plan
	opChange     = "change"      // apply one change at once

	opUserAdd    = "user-add"
	opUserRotate = "user-rotate"
	opUserRemove = "user-remove"

	opNodeKey    = "node-key"    // a member's certificate
	opUseToken   = "use-token"   // a join token is spent
	opGossipAdd  = "gossip-add"  // a new gossip key is accepted
	opGossipUse  = "gossip-use"  // the new gossip key encrypts
	opGossipDrop = "gossip-drop" // the old gossip key is no longer accepted

	opPlacing = "placing" // members open no unused slots
	opPlace   = "place"   // unused partitions take their target lists
	opConfirm = "confirm" // changes nothing: it shows that raft has a majority

	opRegister  = "register"  // the first replica counts of services
	opConverted = "converted" // a node's slots follow the newest policy

	opRestore      = "restore"       // a restore begins, or the first import of a standby
	opImport       = "import"        // records of an archive are about to arrive
	opImported     = "imported"      // the announced records have arrived
	opDemote       = "demote"        // a primary stops taking commands
	opAskPromotion = "ask-promotion" // the importer is to promote the cluster
	opPromote      = "promote"       // the cluster becomes a primary
	opSupersede    = "supersede"     // another cluster has taken the archive over
	opRehearse     = "rehearse"      // a standby becomes a primary, and leaves the archive to the real one

	opBeginArchive = "begin-archive" // tombstones are kept for an archive
	opArchived     = "archived"      // the archive has advanced
	opEndArchive   = "end-archive"   // the archive has ended

	opResizeDone   = "resize-done"   // a member has finished a phase of the resize
	opResizeRetry  = "resize-retry"  // a member gives this ballot up
	opResizeCancel = "resize-cancel" // a member gives the whole resize up
)

// Command is one entry of raft's log. Each checks its preconditions, so a command that arrives
// twice, or late, changes nothing. Use the constructors.
type Command struct {
	Version int    `json:"v"`
	ReqID   string `json:"req_id,omitempty"` // applied once; Propose draws it
	Op      string `json:"op"`

	Birth   *State             `json:"birth,omitempty"`   // birth
	Member  *Member            `json:"member,omitempty"`  // join, address
	Node    ring.NodeID        `json:"node,omitempty"`    // leave, exit, left, down, up; commit: who says so
	Basis   ring.Epoch         `json:"basis,omitempty"`   // rebalance, a forced change: the Roster it was computed for
	Target  [][]ring.NodeID    `json:"target,omitempty"`  // rebalance
	Begin   []Transfer         `json:"begin,omitempty"`   // begin: ID and Step
	Session string             `json:"session,omitempty"` // commit, abort
	From    ring.NodeID        `json:"from,omitempty"`    // commit, abort: compared
	To      ring.NodeID        `json:"to,omitempty"`      // commit, abort: compared
	Reason  string             `json:"reason,omitempty"`  // abort: for people
	Voters  []ring.NodeID      `json:"voters,omitempty"`  // voters
	Floors  []FloorRise        `json:"floors,omitempty"`  // floor
	Asked   []ring.NodeID      `json:"asked,omitempty"`   // floor: the members that confirmed they hold nothing older
	Bucket  string             `json:"bucket,omitempty"`  // bucket: its name
	Props   *wire.BucketChange `json:"props,omitempty"`   // bucket: what is to change
	Changes []Change           `json:"changes,omitempty"` // stage, change: one; stage: Member too, of a join
	Plan    string             `json:"plan,omitempty"`    // commit-plan: the hash
	Cap     string             `json:"cap,omitempty"`     // use: its name
	CapVer  int                `json:"cap_ver,omitempty"` // use: its version
	Limits  *Limits            `json:"limits,omitempty"`  // limits: what is to change, of Node or of the cluster
	Reset   bool               `json:"reset,omitempty"`   // limits: clear the earlier settings first
	At      int64              `json:"at,omitempty"`      // begin, commit, abort: the proposer's wall clock in ms, for people only
	Records int64              `json:"records,omitempty"` // commit: what was moved, for people only
	Bytes   int64              `json:"bytes,omitempty"`   // commit
	User    *UserChange        `json:"user,omitempty"`    // user-add, user-rotate, user-remove
	KeyID   string             `json:"key_id,omitempty"`  // node-key, of Node
	Token   *UsedToken         `json:"token,omitempty"`   // use-token, which forgets tokens that expired long before At
	Key     []byte             `json:"key,omitempty"`     // gossip-add, gossip-use, gossip-drop

	Services map[string]int `json:"services,omitempty"` // register

	Partitions []ring.Partition `json:"partitions,omitempty"` // place; Basis is Policy.Placing
	Standby    *StandbyChange   `json:"standby,omitempty"`    // restore, import, imported, demote, ask-promotion, promote, supersede, rehearse
	Archive    *Archive         `json:"archive,omitempty"`    // begin-archive, archived, end-archive
	Sum        uint64           `json:"sum,omitempty"`        // resize-done

	Uncompared []string `json:"uncompared,omitempty"` // floor: services whose watermarks stay; needs State.WatermarksByService
}

// Join asks to admit m. Refused for a name in use and for the id of a member that
// left; of a member it updates the addresses.
func Join(m Member) Command { return Command{Op: opJoin, Member: &m} }

// Address tells how member m.ID is reached now. Ignored if m.Incarnation is older
// than what is known.
func Address(m Member) Command { return Command{Op: opAddress, Member: &m} }

// Leave asks id to hand over what it owns and go.
func Leave(id ring.NodeID) Command { return Command{Op: opLeave, Node: id} }

// Exit says that leaving member id has handed over all that it kept for others.
// Refused while the ring gives it a slot.
func Exit(id ring.NodeID) Command { return Command{Op: opExit, Node: id} }

// Down says that member id cannot be reached: it keeps what it owns, and is not
// chosen to vote.
func Down(id ring.NodeID) Command { return Command{Op: opDown, Node: id} }

// Up undoes Down.
func Up(id ring.NodeID) Command { return Command{Op: opUp, Node: id} }

// Bucket changes properties of a bucket, whose name must be UTF-8. Refused if a number
// is more than the replicas that the cluster keeps.
func Bucket(name string, c wire.BucketChange) Command {
	return Command{Op: opBucket, Bucket: name, Props: &c}
}

// Commit commits t; by must be t.Driver().
func Commit(t *Transfer, by ring.NodeID) Command {
	return Command{Op: opCommit, Session: t.ID, From: t.From, To: t.To, Node: by}
}

// Abort gives t up. It fails with Conflict if t was committed before.
func Abort(t *Transfer, reason string) Command {
	return Command{Op: opAbort, Session: t.ID, From: t.From, To: t.To, Reason: reason}
}

// RaiseFloors raises the tombstone GC watermarks of some partitions. All their replicas have been
// compared, and the members asked have confirmed that they hold no older writes and will issue no older
// stamps.
func RaiseFloors(rises []FloorRise, asked []ring.NodeID) Command {
	return Command{Op: opFloor, Floors: rises, Asked: asked}
}

// Only the leader proposes the commands below.

// Confirm changes nothing. Once it is proposed, the proposer's State has all that was committed before.
func Confirm() Command { return Command{Op: opConfirm} }

func birthCommand(s *State) Command         { return Command{Op: opBirth, Birth: s} }
func beginCommand(ts []Transfer) Command    { return Command{Op: opBegin, Begin: ts} }
func settleCommand() Command                { return Command{Op: opSettle} }
func leftCommand(id ring.NodeID) Command    { return Command{Op: opLeft, Node: id} }
func votersCommand(v []ring.NodeID) Command { return Command{Op: opVoters, Voters: v} }
func useCommand(name string, version int) Command {
	return Command{Op: opUse, Cap: name, CapVer: version}
}

func rebalanceCommand(basis ring.Epoch, target [][]ring.NodeID) Command {
	return Command{Op: opRebalance, Basis: basis, Target: target}
}

// version returns the oldest metadata version that understands c. An unlisted operation needs
// the newest. A new field of an old operation must be handled here too.
func (c *Command) version() int {
	if slices.ContainsFunc(c.Changes, func(x Change) bool { return x.Kind == changeUnknownFields }) {
		return unknownfields.MetadataVersion
	}
	if c.Standby != nil && c.Standby.Ledger != nil {
		return lack.MetadataVersion
	}
	if c.Op == opAddress && c.Member != nil && c.Member.Draining {
		return 2
	}
	if slices.ContainsFunc(c.Changes, func(x Change) bool { return x.Kind == ChangePartitions }) {
		return ElasticVersion
	}
	if slices.ContainsFunc(c.Changes, func(x Change) bool { return x.Kind == ChangeRemoveService }) {
		return RemovalVersion
	}
	if c.Props != nil && c.Props.Exact != nil || slices.ContainsFunc(c.Changes, func(x Change) bool { return x.Kind == ChangeService }) {
		return PolicyVersion
	}
	switch c.Op {
	case opBirth, opJoin, opAddress, opLeave, opRebalance, opBegin, opCommit, opAbort,
		opSettle, opExit, opLeft, opVoters, opDown, opUp, opFloor, opBucket:
		return CommandVersion
	case opLimits, opUse, opStage, opClear, opCommitPlan, opChange:
		return 2
	case opUserAdd, opUserRotate, opUserRemove, opNodeKey, opUseToken, opGossipAdd, opGossipUse, opGossipDrop:
		return 3
	case opRegister, opConverted:
		return PolicyVersion
	case opPlacing, opPlace, opConfirm, opRestore, opImport, opImported, opDemote, opAskPromotion, opPromote,
		opBeginArchive, opArchived, opEndArchive, opResizeDone, opResizeRetry, opResizeCancel:
		return ElasticVersion
	case opSupersede, opRehearse:
		return SupersedeVersion
	}
	return newestCommand
}

// stamped returns c with its version and a request id. It never lowers the version, since c may
// be forwarded for a newer node.
func (c Command) stamped() Command {
	c.Version = max(c.Version, c.version())
	if c.ReqID == "" {
		c.ReqID = system.RequestIDs.Hex(8)
		switch c.Op {
		case opBegin, opCommit, opAbort, opResizeDone:
			c.At = millis(time.Now())
		}
	}
	return c
}
