package permits

import "testing"

// A flaw is a mistake that is planted in the protocol.
type flaw string

const (
	sound flaw = ""

	answersUncommitted    flaw = "a try starts before its record is committed"
	leaseCountsFromAnswer flaw = "a lease counts from the answer"
	deposedLeaderRenews   flaw = "a deposed leader renews"
	leaderInheritsSilence flaw = "a new leader counts the silence before its election"
	keeperChoosesLease    flaw = "a record is kept for the lease of the keeper's release"
	releaseNamesNoPermit  flaw = "a release names only the group"
	standInReleases       flaw = "a node releases the permit of a worker's try that it gives up"
	adoptionRenews        flaw = "a node extends the lease of a try that it adopts, without the home"
	lapsedTryResumes      flaw = "a late answer resumes a try whose lease has ended"

	lossDoesNotWait    flaw = "the home grants at once after a loss"
	lossWaitsBriefly   flaw = "the home waits only for a node's lease after a loss"
	waitIsOnlyInMemory flaw = "an election ends that wait"
	numbersAreReused   flaw = "numbers are used again after a loss"

	childLacksRecords flaw = "a resize leaves the records in another partition"
	parentRenews      flaw = "the parent renews after a resize"

	grantsUnconfirmed    flaw = "the home grants while the old keeper has a majority"
	renewsUnconfirmed    flaw = "the home renews while the old keeper has a majority"
	upgradeDoesNotWait   flaw = "the home does not wait for the old keeper's leases"
	oneEndsTheWait       flaw = "that wait ends when one member is settled"
	settledWithoutRecord flaw = "a member is settled before its try has a record"
	homeStaysOpen        flaw = "the home goes on after a rollback, on one side of a split"
	rollbackWaitsBriefly flaw = "the old keeper waits only for its own lease after a rollback"
)

func (f flaw) waitAfterLoss() int8 {
	switch f {
	case lossDoesNotWait:
		return 0
	case lossWaitsBriefly:
		return shortLease
	}
	return longLease
}

// The stages in which the worlds begin.
var beginnings = map[string]stage{"records only": confirmed, "upgrade and rollback": oldOnly}

func TestModelKeepsTheLimit(t *testing.T) {
	for name, first := range beginnings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			way, seen := world{first, sound}.search(state.exceedsLimit)
			if way != nil {
				t.Fatalf("two tries run under a limit of one:%s", tell(way))
			}
			t.Logf("%d states", seen)
		})
	}
}

func TestModelFindsPlantedFaults(t *testing.T) {
	for first, flaws := range map[stage][]flaw{
		confirmed: {
			answersUncommitted, leaseCountsFromAnswer, deposedLeaderRenews, leaderInheritsSilence, keeperChoosesLease,
			releaseNamesNoPermit, standInReleases, adoptionRenews, lapsedTryResumes,
			lossDoesNotWait, lossWaitsBriefly, waitIsOnlyInMemory, numbersAreReused, childLacksRecords, parentRenews,
		},
		oldOnly: {
			grantsUnconfirmed, renewsUnconfirmed, upgradeDoesNotWait, oneEndsTheWait, settledWithoutRecord,
			homeStaysOpen, rollbackWaitsBriefly,
		},
	} {
		for _, f := range flaws {
			t.Run(string(f), func(t *testing.T) {
				t.Parallel()
				way, seen := world{first, f}.search(state.exceedsLimit)
				if way == nil {
					t.Fatalf("the limit holds in all %d states", seen)
				}
				t.Log(tell(way))
			})
		}
	}
}

// A protocol that granted nothing would keep the limit too.
func TestModelRunsTries(t *testing.T) {
	for name, wanted := range map[string]func(state) bool{
		"the node's second try, on a record": func(s state) bool {
			return s.holders[onNode].runs() && s.holders[onNode].tries == 1 && s.home.has[1] && s.stage == confirmed
		},
		"a try that outlasts a loss": func(s state) bool {
			return s.holders[onWorker].lease == longLease && s.home.has[firstPermit[onWorker]] && s.home.wait == 1
		},
		"a try that outlasts the rollback": func(s state) bool {
			return s.holders[onWorker].runs() && s.old.has[firstPermit[onWorker]] && s.stage == rolledBack && s.old.wait > 0
		},
	} {
		if way, _ := (world{oldOnly, sound}).search(wanted); way == nil {
			t.Errorf("no state has %s", name)
		}
	}
}
