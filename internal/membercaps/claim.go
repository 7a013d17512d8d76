package membercaps

import (
	"strconv"
	"strings"
)

// LogReplacement names the capability of a member that replaces a lost log of raft by a snapshot, as raft's leader and as the
// node that has lost it. Only those two need it, so it counts for each member alone.
const LogReplacement = "log-replacement"

// Claim says which versions of a capability a member supports.
//
//	NAME=NEWEST
//	NAME=OLDEST-NEWEST   if it cannot run without the capability
type Claim struct {
	Name           string
	Oldest, Newest int
}

// Entry returns c as it is stored.
func (c Claim) Entry() string {
	entry := c.Name + "="
	if c.Oldest > 0 {
		entry += strconv.Itoa(c.Oldest) + "-"
	}
	return entry + strconv.Itoa(c.Newest)
}

// ParseClaim is the inverse of Entry. It returns false for any other entry.
func ParseClaim(entry string) (Claim, bool) {
	name, versions, found := strings.Cut(entry, "=")
	if !found {
		return Claim{}, false
	}
	low, high, both := strings.Cut(versions, "-")
	if !both {
		low = "0"
		high = versions
	}
	oldest, badOldest := strconv.Atoi(low)
	newest, badNewest := strconv.Atoi(high)
	valid := badOldest == nil && badNewest == nil && oldest >= 0 && newest >= oldest
	return Claim{Name: name, Oldest: oldest, Newest: newest}, valid
}

// Newest returns the newest version of a capability that caps claims.
func Newest(caps []string, name string) (version int, claimed bool) {
	for _, entry := range caps {
		if !strings.HasPrefix(entry, name) { // saves parsing the others
			continue
		}
		if c, ok := ParseClaim(entry); ok && c.Name == name {
			return c.Newest, true
		}
	}
	return 0, false
}
