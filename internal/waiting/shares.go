package waiting

// ShareFactor limits one holder of a resource that cannot be taken back: it may hold this many times as much as is still
// free. So the first holder can get three quarters, and the next three quarters of the rest. A larger factor would leave
// the others too little on a small node, where only a dozen queries may start at once.
const ShareFactor = 3

// Shares hands out the units of something that a request keeps until its handler returns.
//
// A unit counts against four accounts: the request's service, and within that its caller, its method and its key. A
// request gets one while the mean of its four accounts is below ShareFactor times what is free. So a flood stops short of
// the whole, whether it is of one key, or spread over keys, methods or callers. Whoever differs from it in one account has
// a lower mean, and finds room in what it has left.
type Shares struct {
	Size int // how many units there are

	used  int
	debts int              // units that are written off, and not settled
	held  *[accounts]int32 // nil before the first use
}

// accounts is the size of the table of accounts. An account is found by hash and never removed, which is cheap. Two
// that collide count as one, and with this number a request meets a given flood's account once in some thousand times.
const accounts = 1 << 14

// accountsOf returns the indexes of t's four accounts, the narrowest last.
func accountsOf(t *Ticket) [4]ID {
	return [...]ID{t.Service % accounts, (t.Service + t.Caller) % accounts, t.Method % accounts, t.Key % accounts}
}

// Admits reports whether t may take a unit.
func (s *Shares) Admits(t *Ticket) bool {
	if s.held == nil {
		return s.Size > 0
	}
	all, sum := accountsOf(t), 0
	mostInAccount := len(all) * (s.used + s.debts) // if all accounts of all units collide
	if mostInAccount < ShareFactor*(s.Size-s.used) {
		return true
	}
	for _, a := range all {
		sum += int(s.held[a])
	}
	return sum < len(all)*ShareFactor*(s.Size-s.used)
}

// Take gives t a unit. Give or WriteOff must follow.
func (s *Shares) Take(t *Ticket) {
	if s.held == nil {
		s.held = new([accounts]int32)
	}
	s.add(t, 1)
}

// Give takes a unit back.
func (s *Shares) Give(t *Ticket) { s.add(t, -1) }

func (s *Shares) add(t *Ticket, units int32) {
	s.used += int(units)
	for _, a := range accountsOf(t) {
		s.held[a] += units
	}
}

// WriteOff frees the unit of an overdue request for others, although its handler still runs. The unit goes on
// counting against the request's method and key, which bounds how many a hung method can hold. Settle must follow
// when the request ends.
func (s *Shares) WriteOff(t *Ticket) {
	s.Give(t)
	s.addDebt(t, 1)
}

// Settle stops counting a unit that was written off against t's method and key.
func (s *Shares) Settle(t *Ticket) { s.addDebt(t, -1) }

func (s *Shares) addDebt(t *Ticket, units int32) {
	s.debts += int(units)
	all := accountsOf(t)
	for _, a := range all[2:] {
		s.held[a] += units
	}
}
