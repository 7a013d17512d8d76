package random

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// The library service has an index of books by their shelves, and a diary that a subscriber follows.

const (
	libraryName  = "library"
	libraryBooks = 5
	diaryKey     = "diary"
)

var shelves = []string{"top", "middle", "bottom"}

// book is the state of a key. That of the diary counts its lines.
type book struct {
	Shelf string
	Moves int
}

var (
	shelve     = typed.Command[string, none]{Service: libraryName, Name: "shelve"}
	writeDiary = typed.Command[none, int]{Service: libraryName, Name: "write"}
	byShelf    = typed.Index[book]{Service: libraryName, Name: "by-shelf"}
	onTheShelf = typed.Cover[string, string]{Service: libraryName, Name: "on the shelf"}
	diary      = typed.Stream[int]{Service: libraryName, Name: "diary"}
	diaryLines = typed.Map[int]{Name: "lines"}
)

// libraryService returns the service, with its index or as the release before that.
func libraryService(indexed bool) ringcore.Service {
	methods := []typed.Method{
		shelve.By(typed.Update(onShelve)),
		writeDiary.By(typed.Update(onWriteDiary)),
		diary.By(func(tx *ringcore.Tx, from string) (iter.Seq2[string, int], error) {
			return diaryLines.Ascend(tx, from, ""), nil
		}),
		onTheShelf.By(func(shelf string, _ []byte, r ringcore.Record) (string, bool, error) {
			b, err := typed.Records[book]{}.Parse(r.Value)
			return fmt.Sprint(b.Moves), b.Shelf == shelf, err
		}),
	}
	if indexed {
		methods = append(methods, byShelf.By(func(b book) []typed.Term { return []typed.Term{{Text: b.Shelf, Order: fmt.Sprint(b.Moves)}} }))
	}
	return typed.Service(libraryName, methods...)
}

// onShelve moves a book, or deletes it if no shelf is named.
func onShelve(tx *ringcore.Tx, b *book, shelf string) (none, error) {
	if shelf == "" {
		tx.Delete(tx.Key())
	} else {
		*b = book{shelf, b.Moves + 1}
	}
	return none{}, writeDiary.Send(tx, diaryKey, none{})
}

func onWriteDiary(tx *ringcore.Tx, b *book, _ none) (int, error) {
	for range 2 {
		b.Moves++
		tx.Fail(diaryLines.Put(tx, fmt.Sprintf("%08d", b.Moves), b.Moves))
	}
	return b.Moves, nil
}

// library moves books, and reads the diary.
type library struct {
	calls sync.WaitGroup

	reader sync.WaitGroup
	stop   context.CancelFunc // ends the reader; nil before the first
	read   typed.Entry[int]   // the last line; it belongs to the reader while that runs
}

// shelveSoon moves a few books in the next seconds. The reader resumes at another node, where it stays for the episode.
func (r *run) shelveSoon() {
	for range 4 {
		key := fmt.Sprint(r.rand.IntN(libraryBooks))
		shelf := testcluster.Pick(r.rand, append([]string{""}, shelves...))
		at := r.running()
		wait := testcluster.Between(r.rand, time.Millisecond, 3*time.Second)
		r.library.calls.Go(func() {
			time.Sleep(wait)
			_, _ = shelve.Do(r.t.Context(), at, key, shelf) // it may fail
		})
	}
	r.library.stopReading()
	ctx, cancel := context.WithCancel(r.t.Context())
	r.library.stop = cancel
	at := r.running()
	r.library.reader.Go(func() { r.readDiary(ctx, at, -1) })
}

func (l *library) stopReading() {
	if l.stop != nil {
		l.stop()
	}
	l.reader.Wait()
}

// readDiary goes on reading until the line last, or the end of ctx or of the node.
func (r *run) readDiary(ctx context.Context, at *node.Node, last int) {
	for line, err := range diary.Follow(ctx, at, diaryKey, r.library.read.Key) {
		if err != nil {
			continue
		}
		if line.Value != r.library.read.Value+1 {
			r.t.Errorf("line %d of the diary came after line %d", line.Value, r.library.read.Value)
			return
		}
		r.library.read = line
		if line.Value == last {
			return
		}
	}
}

// rollIndexBack has some members run the release without the index for a while.
func (r *run) rollIndexBack() {
	older := services()
	older[slices.IndexFunc(older, func(s ringcore.Service) bool { return s.Name == libraryName })] = libraryService(false)
	some := r.rand.Perm(len(r.Members()))[:1+r.rand.IntN(len(r.Members()))]
	for _, release := range [][]ringcore.Service{older, services()} {
		for _, i := range some {
			r.c.Restart(r.Members()[i], testcluster.Services(release...))
		}
		r.shelveSoon()
		r.fault()
		r.library.calls.Wait()
		r.EndFaults()
	}
}

// wantLibraryInOrder compares the index with a coverage query, and has the reader reach the end of the diary.
func (r *run) wantLibraryInOrder() {
	r.library.calls.Wait()
	r.library.stopReading()
	for _, shelf := range shelves {
		r.insist("the index equals a coverage query", func(at *node.Node) error { return compareShelf(r.t.Context(), at, shelf) })
	}
	var last int
	r.insist("end the diary", func(at *node.Node) (err error) {
		last, err = writeDiary.Do(r.t.Context(), at, diaryKey, none{})
		return err
	})
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	r.readDiary(ctx, r.running(), last)
	if r.library.read.Value != last {
		r.t.Errorf("the diary was read up to line %d of %d", r.library.read.Value, last)
	}
}

func compareShelf(ctx context.Context, at *node.Node, shelf string) error {
	books, err := onTheShelf.All(ctx, at, shelf)
	if err != nil {
		return err
	}
	page, err := byShelf.Page(ctx, at, shelf, typed.Paging{})
	if err != nil {
		return err
	}
	lacks := func(b typed.Item[string]) bool {
		return !slices.Contains(page.Items, typed.Match{Key: b.Key, Order: b.Value})
	}
	if len(books) != len(page.Items) || slices.ContainsFunc(books, lacks) {
		return fmt.Errorf("the %s shelf has %v, and its index %v", shelf, books, page.Items)
	}
	return nil
}
