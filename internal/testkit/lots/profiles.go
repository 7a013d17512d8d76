package lots

import (
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// ProfilesEnv is a variable that, if set, has a node run the service of Profiles.
const ProfilesEnv = "LOTS_PROFILES"

// Visit adds to the visits of a profile, and returns their number.
var Visit = typed.Command[Visits, Visits]{Service: "profiles", Name: "visit"}

// Visits counts visits.
type Visits struct{ Count int }

// profile is an ordinary state. Its JSON has about 1 kB.
type profile struct {
	Name, About string
	Joined      time.Time
	Visits      int
	Settings    map[string]bool
	Purchases   []purchase
}

type purchase struct {
	Item         string
	Count, Cents int
}

// Profiles returns the service with which make bench NAME=release measures an Update.
func Profiles() ringcore.Service { return typed.Service("profiles", Visit.By(typed.Update(onVisit))) }

func onVisit(tx *ringcore.Tx, p *profile, visits Visits) (Visits, error) {
	if p.Visits == 0 {
		p.Name = string(tx.Key())
		p.About = strings.Repeat("Collects old clocks. ", 20)
		p.Joined = tx.Now()
		p.Settings = map[string]bool{"mail": true, "public": false}
		for i := range 10 {
			p.Purchases = append(p.Purchases, purchase{Item: "mantel clock", Count: i, Cents: 12_500})
		}
	}
	p.Visits += visits.Count
	return Visits{Count: p.Visits}, nil
}
