package kv

import (
	"bufio"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// scriptGrammar has the alternatives of each kind in testdata/scripts.grammar.
type scriptGrammar struct{ all, leaves map[string][]string }

func readScriptGrammar(t *testing.T) scriptGrammar {
	text, err := os.ReadFile("testdata/scripts.grammar")
	if err != nil {
		t.Fatal(err)
	}
	g, kind := scriptGrammar{map[string][]string{}, map[string][]string{}}, ""
	for line := range strings.SplitSeq(string(text), "\n") {
		if line == "" || strings.HasPrefix(line, "# ") || line == "#" {
			continue
		}
		if name, ok := strings.CutSuffix(line, ":"); ok {
			kind = name
			continue
		}
		line, leaf := strings.CutPrefix(strings.ReplaceAll(line, "¶", "\n"), ". ")
		alternatives := strings.Split(line, " ¦ ")
		if g.all[kind] = append(g.all[kind], alternatives...); leaf {
			g.leaves[kind] = append(g.leaves[kind], alternatives...)
		}
	}
	return g
}

// expand writes a random text of a kind. The deeper it is, the likelier a leaf.
func (g scriptGrammar) expand(out *strings.Builder, rnd *rand.Rand, kind string, depth int) {
	if (kind == "number" || kind == "string" || kind == "table") && rnd.IntN(60) == 0 {
		kind = "wrong"
	}
	alternatives := g.all[kind]
	if leaves := g.leaves[kind]; leaves != nil && depth > 3+rnd.IntN(6) {
		alternatives = leaves
	}
	for rest := alternatives[rnd.IntN(len(alternatives))]; rest != ""; {
		plain, hole, found := strings.Cut(rest, "«")
		out.WriteString(plain)
		if kind, rest, _ = strings.Cut(hole, "»"); found {
			g.expand(out, rnd, kind, depth+1)
		}
	}
}

// Generated scripts give Redis' value or an error, and write what they write there. Most of a script runs in
// pcall and logs what it sees, so the texts of errors are compared too. In make soak, COUNT sets their
// number.
func TestGeneratedScripts(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	c := realRedis(t)
	redis, ours := respPeer{t, c, bufio.NewReader(c)}, dialPeer(t, serveRESP(t, newExactFake()))
	grammar, n := readScriptGrammar(t), testenv.Count(t, 2000)
	first := int(testenv.Seed(t)) - 1
	var equal, failed, refused, differ int
	for seed := first; seed < first+n && differ < 10; seed++ {
		var script strings.Builder
		grammar.expand(&script, rand.New(rand.NewPCG(uint64(seed), 0)), "script", 0)
		run := func(p respPeer) (reply, stored string) {
			if seed%100 == 0 {
				p.ask("script", "flush")
			}
			p.ask("hello", strconv.Itoa(2+seed%2))
			reply = p.ask("eval", script.String(), "2", "{t}a", "{t}b", "010", "caf\xe9")
			return reply, p.ask("eval", "return {redis.call('get', KEYS[1]), redis.call('hgetall', KEYS[2]), redis.call('del', unpack(KEYS))}", "2", "{t}a", "{t}b")
		}
		got, gotStored := run(ours)
		want, wantStored := run(redis)
		isRefusal := got[0] == '-' && strings.Contains(got, "wrote nothing") || got == "-ERR reached lua stack limit"
		switch {
		case isRefusal && want[0] != '-':
			refused++
			t.Logf("seed %d is refused: %s", seed, got)
		case got[0] == '-' && want[0] == '-' && (gotStored == wantStored || isRefusal):
			failed++
		case got == want && gotStored == wantStored:
			equal++
		default:
			differ++
			got, want = fromDifference(got+gotStored, want+wantStored)
			t.Errorf("seed %d:\n%s\n ours: %.300s\nRedis: %.300s", seed, script.String(), got, want)
		}
	}
	t.Logf("%d equal values, %d failed on both sides, %d refused only here, %d differ", equal, failed, refused, differ)
	if equal < n*8/10 || refused > n/100 {
		t.Error("too few scripts have given a value")
	}
}

// fromDifference drops most of what a and b begin with alike.
func fromDifference(a, b string) (string, string) {
	i := 0
	for i < min(len(a), len(b)) && a[i] == b[i] {
		i++
	}
	return a[max(i-80, 0):], b[max(i-80, 0):]
}
