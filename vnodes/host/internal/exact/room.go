package exact

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// A follower with a full disk refuses entries, which is harmless while the others are a majority. If they are not, the
// leader runs only the commands that may use the disk's reserve (see vnodes.Tx.UseReserve), and tells full followers to
// accept its entries anyway. Otherwise one uncommitted entry would block all requests behind it, such as listings and
// releases of locks.

// refusalLasts is how long a leader assumes that a follower's disk is still full, unless the follower reports earlier
// that it is fit again.
const refusalLasts = time.Minute

// diskRefusal is a follower's refusal of entries for lack of space.
type diskRefusal struct {
	at   time.Duration
	text string
}

// diskRefusals is the last refusal of each follower, by member.
type diskRefusals map[int]diskRefusal

func (d *diskRefusals) note(member int, text string, now time.Duration) {
	if *d == nil {
		*d = make(diskRefusals)
	}
	(*d)[member] = diskRefusal{now, text}
}

// inForce reports whether any refusal is younger than refusalLasts. The leader then sends a heartbeat each second, to
// learn when that disk has room again.
func (d *diskRefusals) inForce(now time.Duration) bool {
	for _, x := range *d {
		if now < x.at+refusalLasts {
			return true
		}
	}
	return false
}

// lacksRoom checks whether full disks leave fewer than need voters that can store an entry. A disk counts as full if
// its last refusal is younger than within. It returns the reason, as a suffix for an error message, or "" if there is
// room. mu is held.
func (g *group) lacksRoom(need int, within time.Duration) (why string) {
	if len(g.noRoom) == 0 {
		return ""
	}
	full, why := g.fullDisks(within)
	if len(full) == 0 {
		return ""
	}
	if up, _ := g.reachable(); up-len(full) >= need {
		return ""
	}
	return "; at another replica, " + why
}

// fullDisks lists the other voters that are up and whose last refusal is younger than within. It also returns the text of one
// of those refusals. mu is held.
func (g *group) fullDisks(within time.Duration) (full []ring.NodeID, why string) {
	c := g.core.Config()
	for i, m := range c.Members[:c.Voters()] {
		if x, ok := g.noRoom[i]; ok && g.uptime() < x.at+within && m.Node != g.Node && g.Config.Up(m.Node) {
			full = append(full, m.Node)
			why = x.text
		}
	}
	return full, why
}

// majorityLacksRoom returns why full disks keep a majority from storing an entry; "" if they do not. mu is held.
func (g *group) majorityLacksRoom() (why string) {
	return g.lacksRoom(ring.Majority(g.core.Config().Voters()), refusalLasts)
}
