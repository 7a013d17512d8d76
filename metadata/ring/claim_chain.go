package ring

import "slices"

// chains finds minimum-cost augmenting paths: chains of exchanges between nodes. Undoing an
// exchange has a negative cost. But every use starts from a minimum-cost state, and adding
// cheapest chains keeps it one, so there is no negative cycle and the search ends.
//
// Among chains of equal cost the shortest wins. So no two exchanges of a chain conflict in one
// list: if they did, a shorter chain would exist.
type chains struct {
	links []link // to each node
	queue []int
	// least[i] is a bound that every search so far has proved: no chain from node i to
	// an end costs less. It stays true, as adding cheapest chains never makes another cheaper.
	least []int
}

// link is how a node was reached: from another, by an exchange at slot of partition.
type link struct {
	from, partition, slot int
	step                  int // what that exchange costs
	cost, hops            int // of the chain up to here
	reached, queued       bool
}

// exchanges are what chains search through.
type exchanges interface {
	// each calls fn for the exchanges that node i can begin, with the node that is
	// next in the chain and the cost, until fn returns false.
	each(i int, fn func(next, partition, slot, cost int) bool)
	// ends reports whether a chain may end at node i.
	ends(i int) bool
}

// newChains makes a search among nodes. least is a bound that the caller knows: no
// chain costs less. No chain passes a node twice, so where an exchange saves one at most,
// -nodes is always right.
func newChains(nodes, least int) *chains {
	return &chains{links: make([]link, nodes), least: slices.Repeat([]int{least}, nodes)}
}

// find returns the end of a chain from one of sources that costs budget at most, and none if
// there is none. Links lead back from it to a source, which has a link from none. With budget
// rising from one search to the next it is a cheapest one.
func (c *chains) find(x exchanges, sources []int, budget int) int {
	clear(c.links)
	c.queue = c.queue[:0]
	for _, i := range sources {
		if c.least[i] <= budget {
			c.links[i] = link{from: none, reached: true, queued: true}
			c.queue = append(c.queue, i)
		}
	}
	end := none
	for len(c.queue) > 0 && end == none {
		i := c.queue[0]
		c.queue = c.queue[1:]
		c.links[i].queued = false
		at := c.links[i]
		x.each(i, func(next, partition, slot, cost int) bool {
			l := link{from: i, partition: partition, slot: slot, step: cost, cost: at.cost + cost, hops: at.hops + 1}
			if l.cost+c.least[next] > budget {
				return true
			}
			improved := c.relax(l, next)
			if improved && l.cost <= budget && x.ends(next) {
				end = next
			}
			return end == none
		})
	}
	if end == none {
		for i, l := range c.links {
			if l.reached {
				c.least[i] = max(c.least[i], budget+1-l.cost)
			}
		}
	}
	return end
}

// relax enters l as the way to node i if it is better than the one known.
func (c *chains) relax(l link, i int) bool {
	old := &c.links[i]
	if l.hops > len(c.links) || old.reached && (old.cost < l.cost || old.cost == l.cost && old.hops <= l.hops) {
		return false
	}
	if !old.queued {
		c.queue = append(c.queue, i)
	}
	l.reached = true
	l.queued = true
	*old = l
	return true
}

// vacancies are the exchanges by which nodes get slots. Those between two nodes differ only in
// cost, so they are just counted. Index len(nodes) stands for a free slot in a list.
type vacancies struct {
	b *board
	// count[(i*(len(nodes)+1)+j)*3+cost+1] is by how many exchanges of that cost, -1 to 1, node i
	// can get a place from j. Each change of a list goes through count.
	count []int32
}

func newVacancies(b *board) *vacancies {
	m := len(b.nodes)
	v := &vacancies{b: b, count: make([]int32, m*(m+1)*3)}
	for p := range b.q {
		v.add(p, 1)
	}
	return v
}

// add counts the exchanges in p's list in, with d = 1, or out, with d = -1.
func (v *vacancies) add(p int, d int32) {
	b := v.b
	m := len(b.nodes)
	row := b.row(p)
	room := make([]bool, len(b.zones))
	for z := range room {
		room[z] = b.room(p, z)
	}
	for i := range b.nodes {
		if b.has(p, i) {
			continue
		}
		zone := b.nodes[i].zone
		cost := b.cost(p, i)
		counts := v.count[i*(m+1)*3 : (i+1)*(m+1)*3]
		if room[zone] {
			counts[m*3+cost+1] += d
			continue
		}
		for _, j := range row {
			if j != none && b.yields(p, zone, b.nodes[j].zone) {
				counts[int(j)*3+cost-b.cost(p, int(j))+1] += d
			}
		}
	}
}

// cost is 1 if a place in p's list is a move for node i, else 0.
func (b *board) cost(p, i int) int {
	if b.had[p*len(b.nodes)+i] {
		return 0
	}
	return 1
}

func (v *vacancies) each(i int, fn func(next, partition, slot, cost int) bool) {
	m := len(v.b.nodes)
	if i == m {
		return
	}
	counts := v.count[i*(m+1)*3 : (i+1)*(m+1)*3]
	for next := range m + 1 {
		for cost := -1; cost <= 1; cost++ {
			if counts[next*3+cost+1] > 0 {
				if !fn(next, none, none, cost) {
					return
				}
				break
			}
		}
	}
}

func (v *vacancies) ends(i int) bool {
	return i == len(v.b.nodes) || v.b.nodes[i].count > v.b.nodes[i].want
}

// locate is a list and slot where node i can get a place from j at that cost. Owners are
// asked last.
func (v *vacancies) locate(i, j, cost int) (partition, slot int) {
	b := v.b
	zone := b.nodes[i].zone
	owned := none
	for _, p := range b.order {
		if b.has(p, i) || b.room(p, zone) != (j == len(b.nodes)) {
			continue
		}
		if j == len(b.nodes) {
			if b.cost(p, i) == cost {
				return p, none
			}
			continue
		}
		if b.cost(p, i)-b.cost(p, j) != cost || !b.has(p, j) || !b.yields(p, zone, b.nodes[j].zone) {
			continue
		}
		for s, node := range b.row(p) {
			if node == int32(j) && s > 0 {
				return p, s
			}
		}
		if owned == none {
			owned = p
		}
	}
	return owned, 0
}

// pull carries out a chain from its end back to its source. Where its exchanges take
// place is settled before the first one: none of them spoils another.
func (v *vacancies) pull(links []link, end int) {
	for at := end; links[at].from != none; at = links[at].from {
		links[at].partition, links[at].slot = v.locate(links[at].from, at, links[at].step)
	}
	b := v.b
	for l := links[end]; l.from != none; l = links[end] {
		v.add(l.partition, -1)
		slot := l.slot
		if slot == none {
			slot = slices.Index(b.row(l.partition), none)
		} else {
			b.take(l.partition, slot)
		}
		b.put(l.partition, slot, l.from)
		v.add(l.partition, 1)
		end = l.from
	}
}
