package overlay

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// scanOfMap is a model of a scan.
func scanOfMap(m map[string]string, descending bool) Scan {
	keys := slices.Sorted(maps.Keys(m))
	if descending {
		slices.Reverse(keys)
	}
	return func(from []byte, fn func([]byte, vnodes.Record) bool) error {
		for _, key := range keys {
			visits := len(from) == 0 || (key < string(from)) == descending
			if visits && !fn([]byte(key), vnodes.Record{Value: []byte(m[key])}) {
				break
			}
		}
		return nil
	}
}

func TestScanSeesTheLastWriteOfEachKey(t *testing.T) {
	draw := rand.New(rand.NewPCG(1, 2))
	var o scanOrder
	for range 300 {
		all := map[string]string{}
		writes := func() (some []storage.Write) {
			for range draw.IntN(12) {
				key, value := fmt.Sprint(draw.IntN(20)), fmt.Sprint(draw.Int())
				all[key] = value
				some = append(some, storage.Write{Key: []byte(key), Record: vnodes.Record{Value: []byte(value)}})
			}
			return some
		}
		writes()
		stored := maps.Clone(all)
		o.reset()
		if _, err := o.logged.Add(1, storage.AppendWrites(nil, writes())); err != nil {
			t.Fatal(err)
		}
		o.later = writes()
		from, descending, most := fmt.Append(nil, draw.IntN(10))[:draw.IntN(2)], draw.IntN(2) == 0, 1+draw.IntN(20)
		into := func(list *[]string) func([]byte, vnodes.Record) bool {
			return func(key []byte, r vnodes.Record) bool {
				*list = append(*list, string(key)+"="+string(r.Value))
				return len(*list) < most
			}
		}
		var got, want []string
		o.begin(from, descending).merge(0, scanOfMap(stored, descending), from, into(&got))
		scanOfMap(all, descending)(from, into(&want))
		if !slices.Equal(got, want) {
			t.Fatalf("from %q, descending %t:\n got %v\nwant %v", from, descending, got, want)
		}
	}
}
