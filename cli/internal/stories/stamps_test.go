package stories

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// tagOf returns the ID of the stamp of the call's state, on which all ways to read it must agree.
func tagOf(tx *ringcore.Tx, _ none) (uint64, error) {
	read, _ := tx.Record(tx.Key())
	held, _ := tx.Held(tx.Key())
	var scanned ringcore.Stamp
	tx.Ascend(tx.Key(), func(_ []byte, r ringcore.Record) bool {
		scanned = r.Stamp
		return false
	})
	if held.Stamp != read.Stamp || scanned != read.Stamp {
		return 0, fmt.Errorf("read %v, held %v, scanned %v", read.Stamp, held.Stamp, scanned)
	}
	return read.Stamp.ID, nil
}

func putIfTag(tx *ringcore.Tx, tag uint64) (uint64, error) {
	if r, _ := tx.Record(tx.Key()); r.Stamp.ID != tag {
		return 0, errors.New("stale")
	}
	tx.Put(tx.Key(), []byte("the same value"))
	r, _ := tx.Record(tx.Key())
	return r.Stamp.ID, nil
}

func TestStampIDServesAsAnETag(t *testing.T) {
	for _, bucket := range []string{"", "acme"} {
		put := typed.Command[uint64, uint64]{Service: "pages", Name: "put", Options: typed.Options{Bucket: bucket}}
		get := typed.Query[none, uint64]{Service: "pages", Name: "tag", Options: put.Options}
		t.Run(bucket, func(t *testing.T) {
			simulateThree(t, func(t *testing.T, a *site) {
				var tag uint64
				for _, n := range a.Nodes() {
					next, err := put.Do(t.Context(), n, "k", tag)
					a.Must(err)
					n = a.Restart(n)
					if got, err := get.Do(t.Context(), n, "k", none{}); got != next || err != nil {
						t.Fatalf("the write has seen the ID %x, and a read sees %x, %v", next, got, err)
					}
					if _, err := put.Do(t.Context(), n, "k", tag); err == nil {
						t.Fatalf("a write with the stale ID %x was accepted", tag)
					}
					tag = next
				}
			}, typed.Service("pages", put.By(putIfTag), get.By(tagOf)))
		})
	}
}
