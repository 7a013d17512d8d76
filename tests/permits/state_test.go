package permits

// Leases, in ticks. Under the old protocol all tries have the short one.
const (
	shortLease = 2
	longLease  = 3
)

// The holders, and their permits' numbers. The node has two tries, so that the release of one can meet the next.
const (
	onNode = iota
	onWorker
)

var (
	holderNames = [...]string{"the try on the node", "the try on the worker"}
	firstPermit = [...]int8{0, 2}
	triesOf     = [...]int8{2, 1}
)

const permitCount = 3

// A stage is how far the upgrade and the rollback have come. A holder's node learns of it at any later time.
type stage int8

const (
	oldOnly    stage = iota
	registered       // the home exists, and the old keeper may still have a majority
	confirmed        // most members have left the old protocol
	closed           // the home's log says that it serves no more
	rolledBack       // the old keeper has a majority again
)

func (s stage) usesRecords() bool { return s == registered || s == confirmed || s == closed }

// message is how far a holder's one request has come.
type message int8

const (
	idle       message = iota
	sent               // it asks for a permit, or renews the one of a try that runs
	committing         // its record is in the home's open entry
	answered
)

type holder struct {
	tries int8 // that have ended
	lease int8 // the try runs while this is positive
	sees  stage

	message message
	renews  bool // the try ran when it was sent
	toHome  bool // and not to the old keeper
	left    int8 // of the lease that the answer gives, since that counts from the sending
}

func (h holder) runs() bool { return h.lease > 0 }

// end ends the try for good.
func (h *holder) end() { *h = holder{tries: h.tries + 1, sees: h.sees} }

// A ledger is the permits that a keeper knows of.
type ledger struct {
	has   [permitCount]bool
	quiet [permitCount]int8 // since when the keeper has not heard of each
	wait  int8              // for how long it grants nothing
}

func (l *ledger) mayGrant() bool { return l.wait == 0 && l.has == [permitCount]bool{} }

func (l *ledger) set(permit int8, has bool) { l.has[permit], l.quiet[permit] = has, 0 }

func (l *ledger) tick() {
	l.wait = max(l.wait-1, 0)
	for permit, has := range l.has {
		if has {
			l.quiet[permit] = min(l.quiet[permit]+1, longLease)
		}
	}
}

// An entry of the home's log writes or deletes one record. It is open until it is committed, or lost in an election.
type entry struct {
	open, writes bool
	permit       int8
}

// upgrade is the zero value unless the home waits for the old keeper's leases, and has lost nothing.
type upgrade struct {
	waits   bool
	settled [2]bool // the holder's node has said that all its tries have records
}

type state struct {
	stage     stage
	holders   [2]holder
	home, old ledger
	entry     entry
	released  [permitCount]bool // its release is on the way, and may arrive any number of times
	upgrade   upgrade

	// Only some flaws use these.
	outdated [permitCount]bool // the records of a deposed leader, or of a parent after a resize
	lost     bool              // records have been lost
}

func (s state) permitOf(n int) int8 { return firstPermit[n] + s.holders[n].tries }

func (s state) exceedsLimit() bool { return s.holders[onNode].runs() && s.holders[onWorker].runs() }
