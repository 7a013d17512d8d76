package typed_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/typed"
)

// startNode opens a cluster of one node for an example, on free ports, with its records in memory.
func startNode(services ...ringcore.Service) (node *ringcore.Node, stop func()) {
	dir, err := os.MkdirTemp(os.Getenv("RINGCORE_TEST_TMPFS"), "ringcore-example-") // if that is not set, in os.TempDir
	exitOn(err)
	node, err = ringcore.Open(context.Background(), ringcore.Config{
		Dir: dir, Addr: "127.0.0.1:0", HTTPAddr: "off", Storage: "memory", Partitions: 8, WithoutKV: true, OneMachine: true,
		Services: services, Logger: slog.New(slog.DiscardHandler),
	})
	exitOn(err)
	exitOn(node.Ready(context.Background()))
	return node, func() { exitOn(errors.Join(node.Close(), os.RemoveAll(dir))) }
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Each key has its own state. Update loads and stores it for a command, and Read loads it for a query.
func ExampleUpdate() {
	type Account struct{ Cents int }
	deposit := typed.Command[int, int]{Service: "bank", Name: "deposit"}
	get := typed.Query[struct{}, int]{Service: "bank", Name: "get"}
	onDeposit := func(_ *ringcore.Tx, a *Account, cents int) (int, error) {
		a.Cents += cents
		return a.Cents, nil
	}
	onGet := func(_ *ringcore.Tx, a Account, _ struct{}) (int, error) { return a.Cents, nil }
	node, stop := startNode(typed.Service("bank", deposit.By(typed.Update(onDeposit)), get.By(typed.Read(onGet))))
	defer stop()
	ctx := context.Background()

	fmt.Println(deposit.Do(ctx, node, "ann", 500))
	fmt.Println(get.Do(ctx, node, "ann", struct{}{}))
	_, err := get.Do(ctx, node, "bob", struct{}{})
	fmt.Println("bob has no account:", errors.Is(err, ringcore.ErrNotFound))
	// Output:
	// 500 <nil>
	// 500 <nil>
	// bob has no account: true
}

// A declared error keeps its identity on the way to the caller. A command that fails stores nothing.
func ExampleNewError() {
	errSoldOut := typed.NewError("sold_out", 409)
	book := typed.Command[int, int]{Service: "shows", Name: "book"}
	onBook := func(_ *ringcore.Tx, booked *int, seats int) (int, error) {
		*booked += seats
		if *booked > 10 {
			return 0, errSoldOut
		}
		return *booked, nil
	}
	node, stop := startNode(typed.Service("shows", book.By(typed.Update(onBook))))
	defer stop()
	ctx := context.Background()

	_, err := book.Do(ctx, node, "friday", 11)
	fmt.Println("sold out:", errors.Is(err, errSoldOut))
	fmt.Println(book.Do(ctx, node, "friday", 2))
	// Output:
	// sold out: true
	// 2 <nil>
}

// A repeated call with the same idempotency key gets the first reply, and does not run again.
func ExampleCommand_Once() {
	deposit := typed.Command[int, int]{Service: "bank", Name: "deposit"}
	onDeposit := func(_ *ringcore.Tx, balance *int, cents int) (int, error) {
		*balance += cents
		return *balance, nil
	}
	node, stop := startNode(typed.Service("bank", deposit.By(typed.Update(onDeposit))))
	defer stop()
	ctx := context.Background()

	fmt.Println(deposit.Once("cheque-1").Do(ctx, node, "ann", 500))
	fmt.Println(deposit.Once("cheque-1").Do(ctx, node, "ann", 500))
	fmt.Println(deposit.Once("cheque-2").Do(ctx, node, "ann", 500))
	// Output:
	// 500 <nil>
	// 500 <nil>
	// 1000 <nil>
}

// End users reach a Public command through the node's PublicHandler, which tells the command who is calling.
func ExampleCommand_public() {
	enter := typed.Command[struct{}, string]{Service: "chat", Name: "enter", Public: true}
	onEnter := func(tx *ringcore.Tx, _ struct{}) (string, error) {
		return fmt.Sprintf("%s enters the %s", tx.Caller(), tx.Key()), nil
	}
	node, stop := startNode(typed.Service("chat", enter.By(onEnter)))
	defer stop()

	handler := node.PublicHandler(func(*http.Request) (string, error) {
		return "ann", nil // a real program checks a session cookie or a token here
	})
	reply := httptest.NewRecorder()
	handler.ServeHTTP(reply, httptest.NewRequest(http.MethodPost, "/v1/services/chat/enter/kitchen", nil))
	fmt.Println(reply.Code, reply.Body)
	// Output: 200 "ann enters the kitchen"
}

// Each key has its own map, which is sorted by the keys of its entries.
func ExampleMap() {
	items := typed.Map[int]{Name: "items"}
	add := typed.Command[string, []string]{Service: "carts", Name: "add"}
	onAdd := func(tx *ringcore.Tx, item string) (cart []string, err error) {
		count, _, err := items.Get(tx, item)
		if err != nil {
			return nil, err
		}
		if err := items.Put(tx, item, count+1); err != nil {
			return nil, err
		}
		for item, count := range items.Ascend(tx, "", "") {
			cart = append(cart, fmt.Sprintf("%s:%d", item, count))
		}
		return cart, nil
	}
	node, stop := startNode(typed.Service("carts", add.By(onAdd), items.Declare()))
	defer stop()
	ctx := context.Background()

	fmt.Println(add.Do(ctx, node, "ann", "milk"))
	fmt.Println(add.Do(ctx, node, "ann", "eggs"))
	fmt.Println(add.Do(ctx, node, "bob", "milk"))
	// Output:
	// [milk:1] <nil>
	// [eggs:1 milk:1] <nil>
	// [milk:1] <nil>
}

// A program that is not a node calls the same declarations through a client.
func ExampleClient() {
	greet := typed.Query[string, string]{Service: "door", Name: "greet"}
	onGreet := func(tx *ringcore.Tx, word string) (string, error) { return word + " " + string(tx.Key()), nil }
	node, stop := startNode(typed.Service("door", greet.By(onGreet)))
	defer stop()
	ctx := context.Background()

	c, err := client.Open(ctx, client.Config{Addrs: []string{node.Info().Addr}})
	exitOn(err)
	defer c.Close()
	fmt.Println(greet.Do(ctx, typed.Client(c), "ann", "hello"))
	// Output: hello ann <nil>
}

// A renamed method still answers the callers that know its old name.
func ExampleMethod_Formerly() {
	greet := typed.Command[string, string]{Service: "door", Name: "greet"}
	onGreet := func(tx *ringcore.Tx, word string) (string, error) { return word + " " + string(tx.Key()), nil }
	node, stop := startNode(typed.Service("door", greet.By(onGreet).Formerly("hail")))
	defer stop()
	ctx := context.Background()

	old := typed.Command[string, string]{Service: "door", Name: "hail"}
	fmt.Println(old.Do(ctx, node, "ann", "hello"))
	// Output: hello ann <nil>
}

// A value that an earlier release has stored is upgraded when it is read.
// To store a state in this way, return the codec from the StoredAs method of its type.
func ExampleVersioned() {
	type AccountV1 struct{ Euros int }
	type Account struct{ Cents int }
	toCents := func(old AccountV1) (Account, error) { return Account{Cents: 100 * old.Euros}, nil }
	accounts := typed.Records[Account]{Codec: typed.Versioned(2, typed.Upgrade(toCents))}

	a, err := accounts.Parse([]byte(`{"Euros":5}`))
	fmt.Printf("%+v %v\n", a, err)
	// Output: {Cents:500} <nil>
}

// A high score needs no leader: any replica takes a write, and replicas that differ keep the higher value.
func ExampleMergeable() {
	highest := typed.Mergeable[uint]{Merge: func(a, b uint) uint { return max(a, b) }}
	report := typed.Command[uint, struct{}]{Service: "arcade", Name: "report"}
	get := typed.Query[struct{}, uint]{Service: "arcade", Name: "get"}
	onReport := func(tx *ringcore.Tx, points uint) (struct{}, error) {
		old, _, err := highest.Get(tx, tx.Key())
		if err != nil {
			return struct{}{}, err
		}
		return struct{}{}, highest.Put(tx, tx.Key(), max(old, points))
	}
	newVnode := func(ringcore.Partition) ringcore.Vnode { return highest.Vnode(report.By(onReport), get.Of(highest)) }
	node, stop := startNode(ringcore.Service{Name: "arcade", New: newVnode})
	defer stop()
	ctx := context.Background()

	for _, points := range []uint{30, 70, 50} {
		_, err := report.Do(ctx, node, "ann", points)
		exitOn(err)
	}
	fmt.Println(get.Do(ctx, node, "ann", struct{}{}))
	// Output: 70 <nil>
}

// A blind command replaces a record without reading it. Any replica can run it, and the newest write wins.
func ExampleBlindMethods() {
	var readings typed.Records[float64]
	set := typed.Command[float64, struct{}]{Service: "sensors", Name: "set", Blind: true}
	list := typed.Cover[struct{}, float64]{Service: "sensors", Name: "list"}
	methods := typed.Methods{
		set.By(func(tx *ringcore.Tx, degrees float64) (struct{}, error) {
			return struct{}{}, readings.Put(tx, tx.Key(), degrees)
		}),
		list.By(func(_ struct{}, _ []byte, r ringcore.Record) (float64, bool, error) {
			degrees, err := readings.Parse(r.Value)
			return degrees, true, err
		}),
	}
	newVnode := func(ringcore.Partition) ringcore.Vnode { return typed.BlindMethods{Methods: methods} }
	node, stop := startNode(ringcore.Service{Name: "sensors", New: newVnode})
	defer stop()
	ctx := context.Background()

	for _, degrees := range []float64{21.5, 19.5} {
		_, err := set.Do(ctx, node, "kitchen", degrees)
		exitOn(err)
	}
	items, err := list.All(ctx, node, struct{}{})
	exitOn(err)
	fmt.Println(items[0].Key, items[0].Value)
	// Output: kitchen 19.5
}
