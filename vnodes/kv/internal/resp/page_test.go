package resp

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/script"
)

// docs/reference/redis.md has each command once, with as many arguments as it takes. It and docs/kv/resp.md have the limits.
func TestRESPPage(t *testing.T) {
	var page string
	for _, name := range []string{"docs/kv/resp.md", "docs/reference/redis.md"} {
		b, err := os.ReadFile(filepath.Join("..", "..", "..", "..", name))
		if err != nil {
			t.Fatal(err)
		}
		page += string(b)
	}
	table := commandTable()
	var named []string
	for _, m := range regexp.MustCompile("(?m)^\\| `([A-Z_]+)([^`]*)` \\|").FindAllStringSubmatch(page, -1) {
		name := strings.ToLower(m[1])
		named = append(named, name)
		c := table[name]
		if c == nil {
			t.Errorf("redis.md has %s, which is no command", m[1])
			continue
		}
		least, more := 1, false // arguments, with the name
		for _, word := range strings.Fields(m[2]) {
			if more = more || strings.HasPrefix(word, "[") || word == "…"; !more {
				least++
			}
		}
		if regexp.MustCompile(`^ [A-Z]+\b|^[^\[]*\|`).MatchString(m[2]) {
			continue // subcommands, or forms, of which each takes others
		}
		if c.arity != least && c.arity != -least && !(name == "expire" && c.arity == -least) {
			t.Errorf("redis.md has %s with at least %d arguments; the arity is %d", m[0], least, c.arity)
		}
	}
	slices.Sort(named)
	if want := slices.Sorted(maps.Keys(table)); !slices.Equal(named, want) {
		t.Errorf("redis.md has the commands\n%v, and there are\n%v", named, want)
	}
	for _, want := range []string{
		fmt.Sprintf("up to %d at a time", MaxBatch), fmt.Sprintf("at most %d keys at a time", MaxInFlight), fmt.Sprintf("%d clients may", socket.LimitsFor(1<<20, 1<<40).RESP),
		fmt.Sprintf("more than %d MiB is refused", maxAnswer>>20), "version " + redisVersion,
		fmt.Sprintf("a key may have %d KiB, a value %d MiB, a command %d MiB and %d arguments", codec.MaxKey>>10, codec.MaxValue>>20, maxCommand>>20, maxArgs),
		fmt.Sprintf("beyond %d MiB", maxBulk>>20), fmt.Sprintf("up to %d of them and %d MiB", maxTxCalls, MaxTxBytes>>20),
		fmt.Sprintf("`%s` to `%s`", databases[1], databases[len(databases)-1]), fmt.Sprintf("is answered within %v s", updateTimeout.Seconds()),
		fmt.Sprintf("%d KiB, run for %v and allocate about %d MiB", script.MaxSource>>10, script.MaxTime, script.MaxMemory>>20),
		fmt.Sprintf("one record of at most %d MiB", codec.MaxHash>>20),
	} {
		if !strings.Contains(strings.ToLower(strings.Join(strings.Fields(page), " ")), strings.ToLower(want)) {
			t.Errorf("neither page says %q", want)
		}
	}
}
