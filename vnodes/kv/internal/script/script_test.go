package script

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestCompilingCountsAgainstTheBudget(t *testing.T) {
	testenv.Long(t)
	compiled.Clear()
	late := Budget{deadline: time.Now().Add(-time.Second)}
	if _, err := Compile(&late, []byte("return 1")); !errors.Is(err, errTime) {
		t.Errorf("after the deadline: %v", err)
	}
	b := Budget{deadline: time.Now().Add(time.Hour)}
	source := strings.Repeat("KEYS[1] = function() end ", 900)
	var err error
	for i := 0; i < 20 && err == nil; i++ {
		_, err = Compile(&b, []byte(source+strings.Repeat(" ", i)))
	}
	if !errors.Is(err, errMemory) {
		t.Errorf("many large scripts: %v", err)
	}
}

// With time to spare, it is the limit of memory that ends each of these.
func TestEverythingThatGrowsIsCharged(t *testing.T) {
	testenv.Long(t)
	for _, grow := range []string{
		"t = {t}", "local u = t t = function() return u end", "t[i] = i", "t[-i] = i", "table.insert(t, i)", "rawset(t, i + 0.5, i)",
		"t = (function(...) return arg end)(t)", "xpcall(function() error(s) end, type)", "pcall(error, s)", "t = s .. i",
		"t = s:upper()", "t = s:gsub('^.', '')", "t = ('%s'):format(s)", "t = s:gmatch('.')", "t = cjson.encode(s)",
		"t = cjson.decode('[[]]')", "t = cjson.new()", "t = cmsgpack.pack(s)", `t = cmsgpack.unpack('\144')`, "t = struct.pack('s', s)",
	} {
		b := Budget{deadline: time.Now().Add(time.Hour), allocated: MaxMemory - 1<<20}
		s, err := Compile(&b, []byte("local s, t = ('x'):rep(1000), {} for i = 1, 1e5 do "+grow+" end"))
		if err != nil {
			t.Fatal(err)
		}
		if reply, err := s.Run(&b, nil, nil, nil); !errors.Is(err, errMemory) {
			t.Errorf("%s: %s, %v", grow, reply.Bytes, err)
		}
	}
}
