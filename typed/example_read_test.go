package typed_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Follow yields the present value of a query, and then each new one.
func ExampleQuery_Follow() {
	bid := typed.Command[int, struct{}]{Service: "lots", Name: "bid"}
	get := typed.Query[struct{}, int]{Service: "lots", Name: "get"}
	node, stop := startNode(typed.Service("lots", bid.By(typed.Update(setState[int])), get.By(typed.Read(getState[int]))))
	defer stop()
	ctx := context.Background()

	_, err := bid.Do(ctx, node, "lot-7", 100)
	exitOn(err)
	for price, err := range get.Follow(ctx, node, "lot-7", struct{}{}) {
		exitOn(err)
		fmt.Println(price)
		if price > 100 {
			break
		}
		_, err = bid.Do(ctx, node, "lot-7", 120)
		exitOn(err)
	}
	// Output:
	// 100
	// 120
}

// A subscriber that has seen the first message of a room resumes after it.
func ExampleStream() {
	messages := typed.Map[string]{Name: "messages"}
	say := typed.Command[string, struct{}]{Service: "chat", Name: "say"}
	history := typed.Stream[string]{Service: "chat", Name: "history"}
	onSay := func(tx *ringcore.Tx, count *int, text string) (struct{}, error) {
		*count++
		return struct{}{}, messages.Put(tx, fmt.Sprintf("%09d", *count), text)
	}
	onHistory := func(tx *ringcore.Tx, from string) (iter.Seq2[string, string], error) {
		return messages.Ascend(tx, from, ""), nil
	}
	node, stop := startNode(typed.Service("chat", say.By(typed.Update(onSay)), history.By(onHistory)))
	defer stop()
	ctx := context.Background()

	for _, text := range []string{"hello", "tea?", "bye"} {
		_, err := say.Do(ctx, node, "kitchen", text)
		exitOn(err)
	}
	for entry, err := range history.Follow(ctx, node, "kitchen", "000000001") {
		exitOn(err)
		fmt.Println(entry.Key, entry.Value)
		if entry.Value == "bye" {
			break
		}
	}
	// Output:
	// 000000002 tea?
	// 000000003 bye
}

// An index finds keys by their state. It is updated shortly after each command, so this example asks until it has caught up.
func ExampleIndex() {
	move := typed.Command[string, struct{}]{Service: "users", Name: "move"}
	byCity := typed.Index[string]{Service: "users", Name: "by-city"}
	terms := func(city string) []typed.Term { return []typed.Term{{Text: city}} }
	node, stop := startNode(typed.Service("users", move.By(typed.Update(setState[string])), byCity.By(terms)))
	defer stop()
	ctx := context.Background()

	for user, city := range map[string]string{"ann": "Oslo", "bob": "Lima", "carl": "Oslo"} {
		_, err := move.Do(ctx, node, user, city)
		exitOn(err)
	}
	for range time.Tick(10 * time.Millisecond) {
		page, err := byCity.Page(ctx, node, "Oslo", typed.Paging{})
		if errors.Is(err, typed.ErrIndexIncomplete) { // a new index is still being built
			continue
		}
		exitOn(err)
		if len(page.Items) == 2 {
			fmt.Println(page.Items[0].Key, page.Items[1].Key)
			break
		}
	}
	// Output: ann carl
}

// A coverage query reads the records of all partitions. Page returns its items in the order of their keys.
func ExampleCover_Page() {
	var counts typed.Records[int]
	set := typed.Command[int, struct{}]{Service: "stock", Name: "set"}
	below := typed.Cover[int, int]{Service: "stock", Name: "below"}
	onBelow := func(limit int, _ []byte, r ringcore.Record) (int, bool, error) {
		count, err := counts.Parse(r.Value)
		return count, count < limit, err
	}
	node, stop := startNode(typed.Service("stock", set.By(typed.Update(setState[int])), below.By(onBelow)))
	defer stop()
	ctx := context.Background()

	for item, count := range map[string]int{"chair": 2, "desk": 40, "lamp": 1, "sofa": 3} {
		_, err := set.Do(ctx, node, item, count)
		exitOn(err)
	}
	paging := typed.Paging{Limit: 2}
	for {
		page, err := below.Page(ctx, node, 5, paging)
		exitOn(err)
		for _, item := range page.Items {
			fmt.Println(item.Key, item.Value)
		}
		if page.Next == "" {
			break
		}
		paging.After = page.Next
	}
	// Output:
	// chair 2
	// lamp 1
	// sofa 3
}

// Aggregates compute one result from all keys: here the two highest scores, and a sum for each team.
func ExampleAggregate() {
	type Player struct {
		Team   string
		Points int
	}
	var players typed.Records[Player]
	descending := func(a, b int) int { return cmp.Compare(b, a) }
	set := typed.Command[Player, struct{}]{Service: "game", Name: "set"}
	best := typed.Aggregate[struct{}, []int]{Service: "game", Name: "best", Reduce: typed.Top(2, descending)}
	teams := typed.Aggregate[struct{}, map[string]int]{Service: "game", Name: "teams", Reduce: typed.GroupBy[string](typed.Sum[int])}
	game := typed.Service("game",
		set.By(typed.Update(setState[Player])),
		best.By(func(_ struct{}, _ []byte, r ringcore.Record) ([]int, bool, error) {
			p, err := players.Parse(r.Value)
			return []int{p.Points}, true, err
		}),
		teams.By(func(_ struct{}, _ []byte, r ringcore.Record) (map[string]int, bool, error) {
			p, err := players.Parse(r.Value)
			return map[string]int{p.Team: p.Points}, true, err
		}),
	)
	node, stop := startNode(game)
	defer stop()
	ctx := context.Background()

	for name, p := range map[string]Player{"ann": {"red", 30}, "bob": {"blue", 20}, "carl": {"red", 10}} {
		_, err := set.Do(ctx, node, name, p)
		exitOn(err)
	}
	fmt.Println(best.Do(ctx, node, struct{}{}))
	fmt.Println(teams.Do(ctx, node, struct{}{}))
	// Output:
	// [30 20] <nil>
	// map[blue:20 red:40] <nil>
}

// This lists the carts whose map has milk, without reading their other entries.
func ExampleCoverEntry() {
	items := typed.Map[int]{Name: "items"}
	add := typed.Command[string, struct{}]{Service: "carts", Name: "add"}
	withMilk := typed.Cover[struct{}, int]{Service: "carts", Name: "with-milk"}
	node, stop := startNode(typed.Service("carts",
		items.Declare(),
		add.By(func(tx *ringcore.Tx, item string) (struct{}, error) { return struct{}{}, items.Put(tx, item, 1) }),
		typed.CoverEntry(withMilk, items, "milk", func(_ struct{}, _ string, count int) (int, bool, error) { return count, true, nil }),
	))
	defer stop()
	ctx := context.Background()

	for cart, item := range map[string]string{"ann": "milk", "bob": "eggs"} {
		_, err := add.Do(ctx, node, cart, item)
		exitOn(err)
	}
	carts, err := withMilk.All(ctx, node, struct{}{})
	exitOn(err)
	for _, cart := range carts {
		fmt.Println(cart.Key, cart.Value)
	}
	// Output: ann 1
}

// Several replicas answer a query of a leaderless service. Here a score has been reached if any of them says so.
func ExampleQuery_ByResolving() {
	highest := typed.Mergeable[uint]{Merge: func(a, b uint) uint { return max(a, b) }}
	report := typed.Command[uint, struct{}]{Service: "arcade", Name: "report"}
	reached := typed.Query[uint, bool]{Service: "arcade", Name: "reached"}
	onReport := func(tx *ringcore.Tx, points uint) (struct{}, error) {
		old, _, err := highest.Get(tx, tx.Key())
		return struct{}{}, errors.Join(err, highest.Put(tx, tx.Key(), max(old, points)))
	}
	onReached := func(tx *ringcore.Tx, points uint) (bool, error) {
		score, _, err := highest.Get(tx, tx.Key())
		return score >= points, err
	}
	either := func(a, b bool) bool { return a || b }
	newVnode := func(ringcore.Partition) ringcore.Vnode {
		return highest.Vnode(report.By(onReport), reached.ByResolving(onReached, either))
	}
	node, stop := startNode(ringcore.Service{Name: "arcade", New: newVnode})
	defer stop()
	ctx := context.Background()

	_, err := report.Do(ctx, node, "ann", 70)
	exitOn(err)
	fmt.Println(reached.Do(ctx, node, "ann", 50))
	// Output: true <nil>
}
