package placement

import (
	"crypto/sha1"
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
	wantRepliesAsAlone(t, forms)
}

// Scripts without spaces and quotes, which can be sent inline. The second uses a key that it does not name.
const (
	callScript   = "return(redis.call(ARGV[1],KEYS[1]))"
	taggedScript = "return(redis.call(ARGV[1],ARGV[2]))"
)

func TestPipelineOfTransactionsAndScriptsAnswersAsSingleCommandsDo(t *testing.T) {
	eval := "EVAL " + callScript + " 1 # INCR"
	evalSHA := fmt.Sprintf("EVALSHA %x 1 # INCR", sha1.Sum([]byte(callScript)))
	wantRepliesAsAlone(t, []string{
		"INCR #", "GET #", "DEL #", eval, eval, evalSHA, "SCRIPT FLUSH;" + evalSHA + ";" + eval + ";" + evalSHA,
		"INCR k0;EVAL " + taggedScript + " 1 k0 INCR {k0}x;GET {k0}x",
		"MULTI;INCR #;INCR #;EXEC", "MULTI;INCR #;GET #;EXEC", "MULTI;GET #;MGET # #;EXEC", "MULTI;HINCRBY # f 1;PING;EXEC",
		"MULTI;" + eval + ";" + evalSHA + ";EXEC", "MULTI;RENAME # #;EXEC", "MULTI;EXEC", "EXEC",
		"MULTI;INCR #;NOSUCH;EXEC", "MULTI;INCR #;INCR;EXEC", "MULTI;INCR #;DISCARD", "MULTI;INCR #;MULTI;INCR #;EXEC",
		"MULTI;INCR #;EXEC now", "WATCH k1;SET k1 1;MULTI;INCR #;EXEC",
	})
}

func TestTransactionsAndScriptsTravelTogether(t *testing.T) {
	story(t, small, func(c cluster) {
		c.Fill(keys, "v")
		c.spread(sim.ThreeZones)
		for form, last := range map[string]string{"MULTI;HSET h# f v;EXPIRE h# 100;EXEC": "[1 1]", "EVAL " + callScript + " 1 n# INCR": "1"} {
			var commands []string
			for i := range 100 {
				commands = append(commands, strings.Split(strings.ReplaceAll(form, "#", fmt.Sprint(i)), ";")...)
			}
			replies, took := c.pipeline(commands)
			c.t.Logf("%s: %v", form, took)
			if got := replies[len(replies)-1]; got != last || took > 20*c.RoundTrip() {
				c.t.Errorf("%s took %v, and ended with %q", form, took, got)
			}
		}
	})
}

// wantRepliesAsAlone draws a pipeline from forms, in which # is a key and ; separates commands.
func wantRepliesAsAlone(t *testing.T, forms []string) {
	t.Helper()
	story(t, small, func(c cluster) {
		r := testenv.Rand(c.t)
		commands := []string{"FLUSHDB", "SCRIPT FLUSH"}
		for range 500 {
			command := testcluster.Pick(r, forms)
			for strings.Contains(command, "#") {
				command = strings.Replace(command, "#", fmt.Sprint("k", r.IntN(8)), 1)
			}
			commands = append(commands, strings.Split(command, ";")...)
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
