package permits

// A world is one variant of the protocol, and what may happen to it.
type world struct {
	first stage // confirmed for a cluster that is not upgraded or rolled back
	flaw  flaw
}

// stepper makes the steps from one state.
type stepper struct {
	world
	s    state
	emit func(state, move)
}

func (w world) steps(s state, emit func(state, move)) {
	st := stepper{w, s, emit}
	for n, h := range s.holders {
		if h.tries < triesOf[n] {
			st.holder(n)
		}
	}
	st.deletions()
	st.log()
	st.disturbances()
	if w.first == oldOnly {
		st.nextStage()
		st.settle()
	}
	st.tick()
}

func (st stepper) step(who, what string, change func(*state)) {
	next := st.s
	change(&next)
	st.emit(next, move{who, what})
}

func (st stepper) holderStep(n int, what string, change func(*state, *holder)) {
	st.step(holderNames[n], what, func(s *state) { change(s, &s.holders[n]) })
}

func leaseOf(n int, fromHome bool) int8 {
	if n == onWorker && fromHome {
		return longLease
	}
	return shortLease
}

func (st stepper) holder(n int) {
	h, permit := st.s.holders[n], st.s.permitOf(n)
	switch {
	case h.message == idle:
		st.holderStep(n, "sends", func(_ *state, h *holder) {
			h.message, h.renews, h.toHome = sent, h.runs(), h.sees.usesRecords()
			h.left = leaseOf(n, h.toHome)
		})
	case h.message == sent && h.toHome:
		st.atHome(n)
	case h.message == sent:
		st.atOldKeeper(n)
	case h.message == answered:
		st.holderStep(n, "gets its answer", func(_ *state, h *holder) {
			if st.flaw == leaseCountsFromAnswer {
				h.left = leaseOf(n, h.toHome)
			}
			*h = holder{tries: h.tries, sees: h.sees, lease: max(h.lease, h.left)}
			if !h.runs() {
				h.end()
			}
		})
	}
	if h.message != idle {
		// For a worker's try this is also a change of the node that stands in for it.
		st.holderStep(n, "loses its message", func(_ *state, h *holder) { *h = holder{tries: h.tries, sees: h.sees, lease: h.lease} })
	}
	if h.sees != st.s.stage {
		st.holderStep(n, "learns the stage", func(s *state, h *holder) { h.sees = s.stage })
	}
	st.holderStep(n, "ends, or dies, without a release", func(_ *state, h *holder) { h.end() })
	st.holderStep(n, "ends, and is released", func(s *state, h *holder) {
		s.released[permit] = true
		h.end()
	})
	if st.flaw == standInReleases && n == onWorker {
		st.holderStep(n, "is given up, and released", func(s *state, _ *holder) { s.released[permit] = true })
	}
}

func (st stepper) homeServes() bool {
	switch st.s.stage {
	case registered:
		return st.flaw == grantsUnconfirmed || st.flaw == renewsUnconfirmed
	case closed, rolledBack:
		return st.flaw == homeStaysOpen
	}
	return st.s.stage == confirmed
}

// atHome handles a holder's request. A try that runs gets its record without asking, whatever the limit is.
func (st stepper) atHome(n int) {
	runs, permit := st.s.holders[n].renews, st.s.permitOf(n)
	answer := func(_ *state, h *holder) { h.message = answered }
	if runs && st.s.outdated[permit] {
		st.holderStep(n, "is renewed from outdated records", answer)
	}
	if runs && n == onWorker && st.flaw == adoptionRenews {
		st.holderStep(n, "is adopted", answer)
	}
	if !st.homeServes() || st.s.entry.open {
		return
	}
	mayGrant := st.s.home.mayGrant() && (st.s.stage != registered || st.flaw == grantsUnconfirmed)
	switch {
	case runs && st.s.home.has[permit]:
		st.holderStep(n, "is renewed by the home", func(s *state, h *holder) {
			s.home.set(permit, true)
			h.message = answered
		})
	case runs || mayGrant:
		st.holderStep(n, "has its record proposed", func(s *state, h *holder) {
			s.entry = entry{open: true, writes: true, permit: permit}
			h.message = committing
			if st.flaw == answersUncommitted {
				h.message = answered
			}
		})
	}
}

func (st stepper) oldKeeperServes() bool { return st.s.stage <= registered || st.s.stage == rolledBack }

func (st stepper) atOldKeeper(n int) {
	permit := st.s.permitOf(n)
	if st.oldKeeperServes() && (st.s.holders[n].renews || st.s.old.mayGrant()) {
		st.holderStep(n, "is answered by the old keeper", func(s *state, h *holder) {
			s.old.set(permit, true)
			h.message = answered
		})
	}
}

// deletions are those of permits that are released, or whose lease has passed in silence.
func (st stepper) deletions() {
	for permit := range int8(permitCount) {
		released := st.s.released[permit]
		if st.flaw == releaseNamesNoPermit || st.flaw == numbersAreReused && st.s.lost {
			released = st.s.released != [permitCount]bool{}
		}
		kept := int8(shortLease)
		if permit >= firstPermit[onWorker] && st.flaw != keeperChoosesLease {
			kept = longLease
		}
		if st.s.home.has[permit] && !st.s.entry.open && (released || st.s.home.quiet[permit] >= kept) {
			st.step("the home", "proposes a deletion", func(s *state) { s.entry = entry{open: true, permit: permit} })
		}
		if st.s.old.has[permit] && (released || st.s.old.quiet[permit] >= shortLease) {
			st.step("the old keeper", "frees a permit", func(s *state) { s.old.set(permit, false) })
		}
	}
}

func (st stepper) log() {
	if !st.s.entry.open {
		return
	}
	st.step("the home", "commits", func(s *state) {
		s.home.set(s.entry.permit, s.entry.writes)
		s.entry = entry{}
		for n := range s.holders {
			if s.holders[n].message == committing {
				s.holders[n].message = answered
			}
		}
	})
}

// changeLeader gives the home a leader that has heard of no permit yet. The requests at the last one get no answer.
func (st stepper) changeLeader(s *state) {
	s.home.quiet = [permitCount]int8{}
	if st.flaw == leaderInheritsSilence {
		s.home.quiet = [permitCount]int8{longLease, longLease, longLease}
	}
	if st.flaw == waitIsOnlyInMemory {
		s.home.wait = 0
	}
	for n := range s.holders {
		if s.holders[n].message == committing {
			s.holders[n].message = sent
		}
	}
}

func (st stepper) disturbances() {
	if !st.homeServes() {
		return
	}
	for _, inherited := range []entry{{}, st.s.entry} {
		st.step("the home", "has an election or a restart", func(s *state) {
			st.changeLeader(s)
			s.entry = inherited
			if st.flaw == deposedLeaderRenews {
				s.outdated = s.home.has
			}
		})
	}
	if !st.s.entry.open { // a resize waits for that
		st.step("the home", "is split by a resize", func(s *state) {
			st.changeLeader(s)
			if st.flaw == parentRenews {
				s.outdated = s.home.has
			}
			if st.flaw == childLacksRecords {
				s.home.has = [permitCount]bool{}
			}
		})
	}
	st.losses()
}

// losses take any one record, and so in several steps any of them. One that comes back only delays grants.
func (st stepper) losses() {
	for permit := range int8(permitCount) {
		st.step("the home", "loses a record", func(s *state) {
			st.changeLeader(s)
			s.entry = entry{}
			s.home.set(permit, false)
			s.home.wait = max(s.home.wait, st.flaw.waitAfterLoss())
			s.upgrade = upgrade{}
			s.lost = st.flaw == numbersAreReused
		})
	}
}

func (st stepper) nextStage() {
	if st.s.stage == rolledBack {
		return
	}
	if st.s.stage == confirmed && st.s.entry.open { // closing is an entry of the same log
		return
	}
	st.step("the cluster", "enters the next stage", func(s *state) {
		s.stage++
		s.upgrade = upgrade{waits: s.stage == confirmed}
		switch {
		case s.stage == confirmed:
			s.old = ledger{}
			if st.flaw != upgradeDoesNotWait {
				s.home.wait = max(s.home.wait, shortLease)
			}
		case s.stage == closed && st.flaw != homeStaysOpen:
			s.home = ledger{}
		case s.stage == rolledBack && st.flaw == rollbackWaitsBriefly:
			s.old.wait = shortLease
		case s.stage == rolledBack:
			s.old.wait = longLease
		}
	})
}

// settle ends the wait of the upgrade early. The code does that in fewer cases, since it leaves out workers.
func (st stepper) settle() {
	if !st.s.upgrade.waits {
		return
	}
	for n, h := range st.s.holders {
		hasLeftOld := h.sees.usesRecords() && (h.message == idle || h.toHome)
		isRecorded := !h.runs() || st.s.home.has[st.s.permitOf(n)] || st.flaw == settledWithoutRecord
		if !hasLeftOld || !isRecorded {
			continue
		}
		st.holderStep(n, "is settled", func(s *state, _ *holder) {
			s.upgrade.settled[n] = true
			if s.upgrade.settled == [2]bool{true, true} || st.flaw == oneEndsTheWait {
				s.upgrade = upgrade{}
				s.home.wait = 0
			}
		})
	}
}

func (st stepper) tick() {
	st.step("time", "passes", func(s *state) {
		s.home.tick()
		s.old.tick()
		if s.home.wait == 0 {
			s.upgrade = upgrade{}
		}
		for n := range s.holders {
			h := &s.holders[n]
			lapses := h.lease == 1
			h.lease, h.left = max(h.lease-1, 0), max(h.left-1, 0)
			if lapses && !(st.flaw == lapsedTryResumes && h.message != idle) {
				h.end()
			}
		}
	})
}
