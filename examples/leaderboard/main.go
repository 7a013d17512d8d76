// Leaderboard keeps players' points on three replicas, and computes the top ten and the teams'
// totals at the vnodes.
package main

import (
	"cmp"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

// player is the record under a player's name.
type player struct {
	Name   string `json:"name"`
	Team   string `json:"team,omitempty"`
	Points int64  `json:"points"`
}

type (
	none  struct{}
	award struct {
		Points int32  `json:"points"`
		Team   string `json:"team,omitempty"` // unchanged if empty
	}
)

var (
	score  = typed.Command[award, player]{Service: "board", Name: "score"}
	lookUp = typed.Query[none, player]{Service: "board", Name: "player"}
	topTen = typed.Aggregate[none, []player]{Service: "board", Name: "top", Reduce: typed.Top(10, byRank)}
	teams  = typed.Aggregate[none, map[string]int64]{Service: "board", Name: "teams", Reduce: typed.GroupBy[string](typed.Sum[int64])}

	players typed.Records[player] // decodes what the aggregates read
)

var service = typed.Service("board",
	score.By(typed.Update(onScore)), lookUp.By(typed.Read(onLookUp)), topTen.By(onTopTen), teams.By(onTeams),
)

func main() { cli.Main(ringcore.Config{Services: []ringcore.Service{service}, WithoutKV: true}) }

// byRank puts most points first, and breaks ties by name.
func byRank(a, b player) int {
	return cmp.Or(cmp.Compare(b.Points, a.Points), cmp.Compare(a.Name, b.Name))
}

func onScore(tx *ringcore.Tx, p *player, a award) (player, error) {
	p.Name = string(tx.Key())
	p.Team = cmp.Or(a.Team, p.Team)
	p.Points += int64(a.Points)
	return *p, nil
}

func onLookUp(_ *ringcore.Tx, p player, _ none) (player, error) { return p, nil }

func onTopTen(_ none, _ []byte, r ringcore.Record) ([]player, bool, error) {
	p, err := players.Parse(r.Value)
	return []player{p}, true, err
}

func onTeams(_ none, _ []byte, r ringcore.Record) (map[string]int64, bool, error) {
	p, err := players.Parse(r.Value)
	return map[string]int64{p.Team: p.Points}, p.Team != "", err
}
