package applications

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/typed"
)

func TestPurgeErasesOneKey(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		fill := func(tx *ringcore.Tx) error {
			for i := range 300 { // more than one command deletes
				tx.Map("large").Put(fmt.Append(nil, i), nil)
			}
			tx.Map("small").PutUntil(nil, nil, tx.Now().Add(time.Hour))
			tx.Put(tx.Key(), []byte(`["full"]`))
			return errors.Join(
				taskNote.At(tx, "pending", tx.Now().Add(time.Hour), "timer"),
				taskNote.At(tx, "parked", tx.Now(), "park"),
				taskPlain.Start(tx, s.number(taskWaits)),
				taskPlain.Named("n").Start(tx, s.number(taskWaits)),
				taskPlain.Start(tx, s.number(taskReturns("fail", nil))),
				taskPlain.Start(tx, s.number(taskReturns("park", nil))))
		}
		const pending, parked = 4, 2 // of a full key
		wantEntries := func(key string, want int) {
			t.Helper()
			s.do(key, func(tx *ringcore.Tx) error {
				got := 0
				for _, name := range []string{"large", "small"} {
					for range tx.Map(name).Ascend(nil, nil) {
						got++
					}
				}
				if got != want {
					return fmt.Errorf("%s has %d entries, want %d", key, got, want)
				}
				return nil
			})
		}
		neighbour := "k0"
		for ring.Locate(ring.HashKey("", []byte(neighbour)), 8) != ring.Locate(ring.HashKey("", []byte("k")), 8) {
			neighbour += "0"
		}
		s.do(neighbour, fill)

		for _, round := range []string{"makes the catalog", "uses it"} {
			_, err := taskAct.Once("forgotten").Do(t.Context(), s.c.Node(0), "k", s.number(fill))
			s.c.Must(err)
			s.do(round, func(tx *ringcore.Tx) error { return taskNote.Ask(tx, "k", "fail", taskNoted, "question") })
			time.Sleep(time.Second / 2)
			s.c.WantError(s.try("k", func(tx *ringcore.Tx) error { return errors.Join(taskPurge(tx), errTaskDown) }), "down")
			s.wantCalls(2*pending+1, 2*parked)

			s.do("k", func(tx *ringcore.Tx) error { return errors.Join(taskNote.Send(tx, round, "sent"), taskPurge(tx)) })
			wantEntries("k", 0)
			s.want(time.Second, round, "sent, question refused")
			s.wantCalls(pending, parked)
			s.want(time.Second, "k", "")
		}
		wantEntries(neighbour, 301)
		s.want(time.Second, neighbour, "full")

		inUpdate := typed.Update(func(tx *ringcore.Tx, notes *[]string, _ bool) (bool, error) {
			*notes = append(*notes, "changed")
			return true, errors.Join(fill(tx), taskPurge(tx), taskNote.At(tx, "later", tx.Now(), "afresh"))
		})
		s.do("new", func(tx *ringcore.Tx) error {
			return taskAct.At(tx, "purge", tx.Now(), s.number(func(tx *ringcore.Tx) error {
				_, err := inUpdate(tx, true)
				return err
			}))
		})
		s.want(time.Second, "new", "afresh")
		wantEntries("new", 0)

		s.do(neighbour, taskPurge)
		s.wantCalls(0, 0)
	})
}

func TestPurgedKeyLeavesItsIndexes(t *testing.T) {
	erase := typed.Command[bool, bool]{Service: "items", Name: "erase"}
	service := typed.Service("items", indexByTag.By(indexTerms),
		indexSet.By(typed.Update(func(_ *ringcore.Tx, it *indexedItem, to indexedItem) (bool, error) {
			*it = to
			return true, nil
		})),
		erase.By(typed.Update(func(tx *ringcore.Tx, _ *indexedItem, _ bool) (bool, error) { return true, taskPurge(tx) })))
	runIndexStory(t, 1, testcluster.Services(service), func(t *testing.T, s indexStory) {
		wantListed := func(want int) {
			testcluster.Eventually(t, "the keys in the index", func() error {
				page, err := indexByTag.Page(t.Context(), s.Node(0), "red", typed.Paging{})
				if err == nil && len(page.Items) != want {
					return fmt.Errorf("%v, want %d", page.Items, want)
				}
				return err
			})
		}
		s.set("k", "red", "1")
		wantListed(1)
		_, err := erase.Do(t.Context(), s.Node(0), "k", true)
		s.Must(err)
		wantListed(0)
	})
}

func TestPurgeErasesEntriesOfAnIndexThatWasRemoved(t *testing.T) {
	stored := typed.Query[string, int]{Service: "items", Name: "stored"}
	without := typed.Service("items",
		indexSet.By(func(tx *ringcore.Tx, _ indexedItem) (bool, error) { return true, taskPurge(tx) }),
		stored.By(func(tx *ringcore.Tx, name string) (entries int, _ error) {
			for range tx.Map(name).Ascend(nil, nil) {
				entries++
			}
			return entries, tx.Err()
		}))
	runIndexStory(t, 1, indexRelease(indexByTag), func(t *testing.T, s indexStory) {
		wantStored := func(bucket, key, name string, want int) {
			query := stored
			query.Bucket = bucket
			testcluster.Eventually(t, "the entries of "+key, func() error {
				got, err := query.Do(t.Context(), s.Node(0), key, name)
				if err == nil && got != want {
					return fmt.Errorf("%d, want %d", got, want)
				}
				return err
			})
		}
		s.set("purged", "red", "1")
		s.set("kept", "red blue", "1")
		s.Restart(s.Node(0), testcluster.Services(without))
		s.set("purged", "", "")
		wantStored("", "purged", index.Ledgers, 0)
		wantStored(index.Bucket, "red", index.Entries(indexByTag.Name, 0), 1)
		s.Restart(s.Node(0), indexRelease(indexByTag))
		s.wantEqual(indexByTag)
	})
}

func TestOperatorPurgesAKeyThatHasOnlyCalls(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		s.do("timer", func(tx *ringcore.Tx) error { return taskNote.At(tx, "n", tx.Now().Add(time.Hour), "late") })
		s.start("task", taskBare, taskWaits)
		s.start("parked", taskBare, taskReturns("", typed.Permanent(errTaskDown)))
		s.wantCalls(2, 1)
		purge := func(bucket, key string) error {
			resp, body := s.c.Request(s.c.Node(0), http.MethodDelete, "/v1/state/jobs?bucket="+bucket+"&key="+key, "")
			if resp.StatusCode != http.StatusOK {
				return errors.New(body)
			}
			return nil
		}
		s.c.WantError(purge("other", "timer"), "stores nothing")
		for _, key := range []string{"timer", "task", "parked"} {
			s.c.Must(purge("", key))
			s.c.WantError(purge("", key), "stores nothing")
		}
		s.wantCalls(0, 0)
	})
}
