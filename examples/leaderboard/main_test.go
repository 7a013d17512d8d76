package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/vnodes/vnodetest"
)

var config = ringcore.Config{Services: []ringcore.Service{service}, WithoutKV: true}

func must1[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestBoardIsAVnode(t *testing.T) {
	ann, bob := must1(score.Call("ann", award{5, "red"})), must1(score.Call("bob", award{Points: 7}))
	vnodetest.Run(t, service, vnodetest.Inputs{
		Commands: []ringcore.Call{ann, bob, ann},
		Queries:  []ringcore.Call{must1(lookUp.Call("ann", none{})), must1(lookUp.Call("carl", none{}))},
		Covers:   [][]byte{must1(topTen.Body(none{})), must1(teams.Body(none{}))},
	})
}

// Two nodes award points to the same players while the third loses power. It reports them all when it is back.
func TestNoPointIsLost(t *testing.T) {
	t.Parallel()
	const many, rounds = 30, 10
	ringcoretest.Simulate(t, 3, config, func(t *testing.T, c *ringcoretest.Cluster) {
		var want []player
		wantTeams := map[string]int64{}
		var begun, scoring sync.WaitGroup
		for i := range int64(many) {
			p := player{fmt.Sprint("player", i), fmt.Sprint("team", i%3), 2 * rounds * i}
			want = slices.Insert(want, 0, p)
			wantTeams[p.Team] += p.Points
			for _, n := range c.Nodes()[1:] {
				begun.Add(1)
				scoring.Go(func() {
					for round := range rounds {
						if _, err := score.Do(t.Context(), n, p.Name, award{int32(i), p.Team}); err != nil {
							t.Errorf("score for %s: %v", p.Name, err)
						}
						if round == 0 {
							begun.Done()
						}
					}
				})
			}
		}
		begun.Wait()
		killed := c.Node(0)
		c.Kill(killed)
		scoring.Wait()
		if got, err := topTen.Do(t.Context(), c.Node(0), none{}); err != nil || !slices.Equal(got, want[:10]) {
			t.Errorf("top ten: %v, %v, want %v", got, err, want[:10])
		}
		if got, err := teams.Do(t.Context(), c.Restart(killed), none{}); err != nil || !maps.Equal(got, wantTeams) {
			t.Errorf("teams: %v, %v, want %v", got, err, wantTeams)
		}
	})
}

func TestBoardOverHTTP(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 1, config, func(t *testing.T, c *ringcoretest.Cluster) {
		url := "http://" + c.Node(0).Info().HTTPAddr + "/v1/services/board/"
		for _, tt := range []struct {
			path, args string
			status     int
			body       string
		}{
			{"player/ann", "", http.StatusNotFound, "has no key"},
			{"score/ann", `{"points":"many"}`, http.StatusBadRequest, "points"},
			{"score/ann", `{"points":30,"team":"red"}`, http.StatusOK, `"points":30`},
			{"top", "", http.StatusOK, `[{"name":"ann","team":"red","points":30}]`},
			{"teams", "", http.StatusOK, `{"red":30}`},
		} {
			res := must1(c.HTTPClient().Post(url+tt.path, "application/json", strings.NewReader(tt.args)))
			body := must1(io.ReadAll(res.Body))
			res.Body.Close()
			if res.StatusCode != tt.status || !strings.Contains(string(body), tt.body) {
				t.Errorf("%s: %d %s, want %d %s", tt.path, res.StatusCode, body, tt.status, tt.body)
			}
		}
	})
}
