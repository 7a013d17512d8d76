package placement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestPipelineAnswersAsSingleCommandsDo(t *testing.T) {
	forms := []string{
		"INCR #", "INCR #", "INCR #", "APPEND # 1", "HINCRBY # f 1", "HGET # f", "GET #", "GET #", "SET # 5", "DEL #", "GETDEL #",
		"EXPIRE # 1000", "PERSIST #", "MGET # #", "MSET # 1 # 2", "RENAME # #", "PING", "INCR", "NOSUCH #",
	}
	story(t, small, func(c cluster) {
		r := testenv.Rand(c.t)
		commands := []string{"FLUSHDB"}
		for range 500 {
			command := testcluster.Pick(r, forms)
			for strings.Contains(command, "#") {
				command = strings.Replace(command, "#", fmt.Sprint("k", r.IntN(8)), 1)
			}
			commands = append(commands, command)
		}
		replies, _ := c.pipeline(commands)
		redis := c.RESP(c.Node(0))
		for i, command := range commands {
			var args []any
			for word := range strings.FieldsSeq(command) {
				args = append(args, word)
			}
			if alone := redis.Do(args...); alone != replies[i] {
				c.t.Fatalf("command %d, %s: %q in the pipeline, %q alone", i, command, replies[i], alone)
			}
		}
	})
}

// The replies of the first wave are more than a connection fetches at a time.
func TestWritesAfterLongRepliesTravelTogether(t *testing.T) {
	story(t, small, func(c cluster) {
		const pairs = 50
		value := strings.Repeat("v", 100_000)
		c.Fill(pairs, value)
		c.spread(sim.ThreeZones)
		var commands []string
		for i := range pairs {
			commands = append(commands, "GET "+testcluster.Key(i), "DEL "+testcluster.Key(i))
		}
		replies, took := c.pipeline(commands)
		for i := range pairs {
			if got, deleted := replies[2*i], replies[2*i+1]; got != fmt.Sprint(value, i) || deleted != "1" {
				c.t.Errorf("pair %d: %.50q and %q", i, got, deleted)
			}
		}
		if trips := int(took / c.RoundTrip()); trips > pairs/2 {
			c.t.Errorf("%d pairs took %d round trips", pairs, trips)
		}
	})
}
