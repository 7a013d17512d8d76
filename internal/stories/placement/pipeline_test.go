package placement

import (
	"fmt"
	"strings"
	"testing"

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
