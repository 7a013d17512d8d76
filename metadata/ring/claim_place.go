package ring

import (
	"cmp"
	"slices"
)

// fill gives empty places to nodes that want more.
func (b *board) fill() {
	for _, p := range b.order {
		for s := range b.k {
			if b.place[p*b.k+s] != none {
				continue
			}
			best := none
			for i := range b.nodes {
				n := &b.nodes[i]
				if n.count < n.want && b.room(p, n.zone) && !b.has(p, i) && (best == none || b.better(i, best, p, s)) {
					best = i
				}
			}
			if best != none {
				b.put(p, s, best)
			}
		}
	}
}

// better reports whether slot s of p should go to node i rather than j. For slot 0 it prefers a
// node that owns too few partitions. Next it prefers the larger relative deficit, in 32nds, so
// that all fill up together; then the node that shares fewer lists with p's nodes.
func (b *board) better(i, j, p, s int) bool {
	x, y := &b.nodes[i], &b.nodes[j]
	if s == 0 {
		if lacks := b.lacksOwned(i); lacks != b.lacksOwned(j) {
			return lacks
		}
	}
	lx, ly := x.want-x.count, y.want-y.count
	if px, py := 32*lx/x.want, 32*ly/y.want; px != py {
		return px > py
	}
	if mx, my := b.meetings(p, i)*y.want, b.meetings(p, j)*x.want; mx != my {
		return mx < my
	}
	if lx*y.want != ly*x.want {
		return lx*y.want > ly*x.want
	}
	return scatter(x.seed, p) > scatter(y.seed, p)
}

// lacksOwned reports whether node i owns less than its share, rounded down.
func (b *board) lacksOwned(i int) bool { return b.nodes[i].owned < b.nodes[i].want/b.k }

// meetings sums, over the nodes in p's list, the lists that node i shares with each.
func (b *board) meetings(p, i int) int {
	sum := 0
	for _, j := range b.row(p) {
		if j != none {
			sum += int(b.together[i*len(b.nodes)+int(j)])
		}
	}
	return sum
}

// scatter is a number that looks random and depends on seed and p only.
func scatter(seed uint64, p int) uint64 {
	x := seed + uint64(p+1)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// handOver moves slots directly from nodes with a surplus to nodes with a deficit. A node
// prefers lists whose nodes it shares the fewest lists with, to spread its partitions evenly
// over all. It displaces an owner only if that owns too much, or as a last resort.
func (b *board) handOver() {
	surplus := 0
	for _, n := range b.nodes {
		surplus += max(0, n.count-n.want)
	}
	for i := range b.nodes {
		lack := b.nodes[i].want - b.nodes[i].count
		if lack <= 0 || surplus == 0 {
			continue
		}
		// The first limit is an eighth of the lists that two nodes would share under random placement.
		for limit := 1 + b.nodes[i].want*b.k/(8*len(b.nodes)); limit < b.q; limit += 1 + limit/4 {
			b.takeOver(i, limit, false)
		}
		b.takeOver(i, b.q, true)
		surplus -= lack - (b.nodes[i].want - b.nodes[i].count)
	}
}

// takeOver gives node i slots until it has enough, in lists with whose other nodes it shares at
// most limit lists. Only with force does it displace an owner needlessly.
func (b *board) takeOver(i, limit int, force bool) {
	n := &b.nodes[i]
	if n.count >= n.want {
		return
	}
	start := int(n.seed % uint64(b.q))
	for _, p := range b.order {
		p = (p + start) % b.q
		if b.has(p, i) || b.room(p, n.zone) {
			continue // room here means that nothing would be freed: augment fills it
		}
		if s := b.giver(p, i, force); s != none && b.meetsMost(p, i, s) <= limit {
			b.take(p, s)
			b.put(p, s, i)
			if n.count == n.want {
				return
			}
		}
	}
}

// meetsMost returns the most lists that node i shares with any node in p's list, except slot s.
func (b *board) meetsMost(p, i, s int) int {
	most := 0
	for t, j := range b.row(p) {
		if t != s && j != none {
			most = max(most, int(b.together[i*len(b.nodes)+int(j)]))
		}
	}
	return most
}

// giver is the slot of p whose node should make way for node i, or none. A slot 0
// is given if its owner owns too much and i too little, else only by force and
// if there is no other.
func (b *board) giver(p, i int, force bool) int {
	best := none
	surplus := 0
	for s, j := range b.row(p) {
		if j == none {
			continue
		}
		from := &b.nodes[j]
		if from.count <= from.want || !b.yields(p, b.nodes[i].zone, from.zone) {
			continue
		}
		switch {
		case s == 0 && from.owned*b.k > from.want && b.lacksOwned(i):
			return 0
		case s == 0 && force:
			best = 0
		case s > 0 && from.count-from.want >= surplus:
			best = s
			surplus = from.count - from.want
		}
	}
	return best
}

// augment fills the remaining deficits along chains that cost at most limit: a node takes a slot
// from another, which takes one from a third, until one has a surplus or a list has room. The
// cost is the number of moves: slots given to a node that was not in that list.
//
// It is called twice. The state after keep costs nothing, so no chain costs less. The first
// call, with limit 0, adds the free chains, as when zones changed and keep chose badly. The
// direct steps of fill and handOver then cost one each, which is the minimum by then. So the
// state always has minimum cost, as chains requires, and the result has the fewest moves for the
// given shares.
func (b *board) augment(c *chains, limit int) {
	var v *vacancies // made when it is needed: counting all exchanges takes as long as a few searches
	for budget := 0; budget <= limit; budget++ {
		lacking := false
		for i := range b.nodes {
			n := &b.nodes[i]
			for n.count < n.want {
				if v == nil {
					v = newVacancies(b)
				}
				end := c.find(v, []int{i}, budget)
				if end == none {
					lacking = true
					break
				}
				v.pull(c.links, end)
			}
		}
		if !lacking {
			return
		}
	}
}

// keep copies to the board the part of current that may stay: members, once each, at most k,
// within the bounds of their zones. Where some must go, the owner stays if it can, then those
// whose node is furthest below its share.
func (b *board) keep(current [][]NodeID) {
	index := make(map[NodeID]int, len(b.nodes))
	for i, n := range b.nodes {
		index[n.id] = i
	}
	current = current[:min(len(current), b.q)]
	rows := make([][]int, len(current)) // members of each list, none for others, in slot order
	held := make([]int, len(b.nodes))   // places in current that may still be kept
	for p, list := range current {
		for s, id := range list {
			i, ok := index[id]
			if !ok || slices.Contains(rows[p], i) {
				i = none
			} else {
				held[i]++
				b.had[p*len(b.nodes)+i] = true
			}
			rows[p] = append(rows[p], i)
			if s < b.k {
				b.before[p*b.k+s] = int32(i)
			}
		}
	}
	above := func(i int) int { return held[i] - int(b.nodes[i].num/b.nodes[i].den) }
	for _, p := range b.order {
		if p >= len(rows) {
			continue
		}
		b.keepRow(p, rows[p], above)
		for _, i := range rows[p] {
			if i != none && !b.has(p, i) {
				held[i]--
				b.chosen = true
			}
		}
	}
}

// keepRow places the nodes of one list that may stay. Each keeps its slot, unless the list is
// full: then gaps are closed.
func (b *board) keepRow(p int, row []int, above func(i int) int) {
	var slots []int // of row, in order of preference
	for s, i := range row {
		if i != none {
			slots = append(slots, s)
		}
	}
	slices.SortStableFunc(slots, func(s, t int) int {
		if s == 0 || t == 0 {
			return cmp.Compare(s, t)
		}
		return cmp.Compare(above(row[s]), above(row[t]))
	})
	// Entering a node at any empty place counts its zone; the places are set right below.
	kept := make([]int, 0, b.k)
	for _, s := range slots {
		if b.room(p, b.nodes[row[s]].zone) {
			b.put(p, len(kept), row[s])
			kept = append(kept, s)
		}
	}
	for s := range kept {
		b.take(p, s)
	}
	slices.Sort(kept)
	for at, s := range kept {
		to := s
		if len(kept) == b.k {
			to = at
		} else if s >= b.k {
			to = slices.Index(b.row(p), none) // those of lower slots are in place already
		}
		b.put(p, to, row[s])
	}
}
