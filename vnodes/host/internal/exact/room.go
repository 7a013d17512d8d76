package exact

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// A follower with a full disk refuses entries while the others are a majority. If they are not, the leader
// runs only commands that need no room (see vnodes.Tx.UseReserve), and has full followers take its log
// anyway: an entry that stayed uncommitted would hold up the releases and listings behind it.

// refusalLasts is how long a leader goes by a refusal, unless the follower turns out fit again.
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

// inForce reports whether a refusal still counts. The leader then sends a heartbeat each second, whose answer may end that.
func (d *diskRefusals) inForce(now time.Duration) bool {
	for _, x := range *d {
		if now < x.at+refusalLasts {
			return true
		}
	}
	return false
}

// lacksRoom returns the end of an error message if the followers that have refused entries within that time
// leave fewer than need voters to store one. mu is held.
func (g *group) lacksRoom(need int, within time.Duration) (why string) {
	if len(g.noRoom) == 0 {
		return ""
	}
	full, c := 0, g.core.Config()
	for i, m := range c.Members[:c.Voters()] {
		if x, ok := g.noRoom[i]; ok && g.uptime() < x.at+within && m.Node != g.Node && g.Config.Up(m.Node) {
			full = full + 1
			why = x.text
		}
	}
	if full == 0 {
		return ""
	}
	if up, _ := g.reachable(); up-full >= need {
		return ""
	}
	return "; at another replica, " + why
}

// majorityLacksRoom is lacksRoom for a commit. mu is held.
func (g *group) majorityLacksRoom() (why string) {
	return g.lacksRoom(ring.Majority(g.core.Config().Voters()), refusalLasts)
}
