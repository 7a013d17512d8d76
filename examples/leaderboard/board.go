// Leaderboard keeps players' points on three replicas, and computes the top ten and the teams'
// totals at the vnodes.
package main

import (
	"cmp"

	"github.com/ringcore/ringcore"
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
		Points int64
		Team   string // unchanged if empty
	}
)

var (
	score  = typed.Command[award, player]{Service: "board", Name: "score"}
	lookUp = typed.Query[none, player]{Service: "board", Name: "player"}
	topTen = typed.Aggregate[none, []player]{Service: "board", Name: "top", Reduce: typed.Top(10, byRank)}
	teams  = typed.Aggregate[none, map[string]int64]{Service: "board", Name: "teams", Reduce: typed.GroupBy[string](typed.Sum[int64])}

	players typed.Records[player]
)

func service() ringcore.Service {
	return ringcore.Service{Name: "board", New: func(ringcore.Partition) ringcore.Vnode {
		return typed.Methods{score.By(onScore), lookUp.By(onLookUp), topTen.By(onTopTen), teams.By(onTeams)}
	}}
}

// byRank puts most points first, and breaks ties by name.
func byRank(a, b player) int {
	return cmp.Or(cmp.Compare(b.Points, a.Points), cmp.Compare(a.Name, b.Name))
}

func onScore(tx *ringcore.Tx, a award) (player, error) {
	p, _, err := players.Get(tx, tx.Key())
	if err != nil {
		return p, err
	}
	p = player{Name: string(tx.Key()), Team: cmp.Or(a.Team, p.Team), Points: p.Points + a.Points}
	return p, players.Put(tx, tx.Key(), p)
}

func onLookUp(tx *ringcore.Tx, _ none) (player, error) {
	p, ok, err := players.Get(tx, tx.Key())
	if err == nil && !ok {
		err = ringcore.Errorf(ringcore.CodeNotFound, "%s has not scored yet", tx.Key())
	}
	return p, err
}

func onTopTen(_ none, _ []byte, r ringcore.Record) ([]player, bool, error) {
	p, err := players.Parse(r.Value)
	return []player{p}, true, err
}

func onTeams(_ none, _ []byte, r ringcore.Record) (map[string]int64, bool, error) {
	p, err := players.Parse(r.Value)
	return map[string]int64{p.Team: p.Points}, p.Team != "", err
}
