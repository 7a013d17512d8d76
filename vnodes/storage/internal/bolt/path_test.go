package bolt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/platform/tuning"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// pagesOf returns a reader of the content of a store's file.
func pagesOf(t *testing.T, content []byte) *pager {
	t.Helper()
	p, err := readPages(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		t.Fatal(err)
	}
	p.data = content
	if p.records, err = p.topBucket(Records); err != nil {
		t.Fatal(err)
	}
	return p
}

// pointAtItself makes the first element of a branch lead to that branch.
func pointAtItself(t *testing.T, n node) {
	t.Helper()
	if n.leaf {
		t.Fatalf("page %d is no branch", n.id)
	}
	binary.NativeEndian.PutUint64(n.b[pageHeader+8:], n.id)
}

// An update meets damage that no lookup of its key would, also if that comes while the file is open.
func TestUpdateMeetsDamageBesideItsPath(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	value, long := strings.Repeat("v", 1000), strings.Repeat("z", KeySegment)
	m := numbered(0, tuning.LargeBytes/1000*9/8, value)
	for i := range 20 {
		m[long+numberedKey(i)] = value
	}
	must := func(n node, err error) node {
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	pathTo := func(p *pager, key string) (path *treePath, i int) {
		path = new(treePath)
		i, _, err := p.seek(path, p.records, []byte(key))
		must(path.leaf, err)
		return path, i
	}
	for name, c := range map[string]struct {
		damage func(p *pager) (key string)
		want   error
	}{
		"a cycle in the next branch": {func(p *pager) string {
			pointAtItself(t, must(p.node(p.records.child(1))))
			var last int
			_, _ = fmt.Sscanf(string(p.records.key(1)), "k%d", &last)
			return numberedKey(last-1) + "+"
		}, nil},
		"a cycle under a long key": {func(p *pager) string {
			path, i := pathTo(p, long)
			value, _ := path.leaf.value(i)
			pointAtItself(t, must(p.bucket(value)))
			return long + numberedKey(0)
		}, record.ErrCorrupt},
		"a cycle in an indexed branch": {func(p *pager) string {
			pointAtItself(t, must(p.node(p.records.child(0))))
			return numberedKey(0)
		}, record.ErrCorrupt},
		"a neighbour's length": {func(p *pager) string {
			path, _ := pathTo(p, numberedKey(0))
			binary.NativeEndian.PutUint32(path.leaf.b[pageHeader+ElementSize+12:], 1<<20)
			return numberedKey(0)
		}, record.ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			path := m.write(t, PageSize)
			f, content := openStore(t, path), readFile(t, path)
			if got, _, err := get(f, numberedKey(0)); got != value || err != nil {
				t.Fatalf("before the damage: %.20q, %v", got, err)
			}
			key := c.damage(pagesOf(t, content))
			overwrite(t, path, 0, content)
			if err := maps.Clone(m).update(f, model{key: "new"}); !errors.Is(err, c.want) {
				t.Errorf("the update: %v, want %v", err, c.want)
			}
		})
	}
}
