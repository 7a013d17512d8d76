package e2e

import (
	"fmt"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// shelfMain is a program whose service has arguments that grow when they are decoded, and long replies.
func shelfMain() {
	type (
		item struct{ Name, Kind, Maker, Colour, Size, Place, Code, Note string }
		args struct {
			Items []item
			Text  string
			Any   any
		}
	)
	var texts typed.Records[string]
	count := func(_ *ringcore.Tx, a args) (int, error) { return len(a.Items), nil }
	cli.Main(ringcore.Config{Services: []ringcore.Service{testcluster.Service("shelf", 0, typed.Methods{
		typed.Query[args, int]{Name: "count"}.By(count),
		typed.Command[args, int]{Name: "add"}.By(count),
		typed.Aggregate[args, int]{Name: "total", Reduce: typed.Sum[int]}.By(func(a args, _ []byte, _ ringcore.Record) (int, bool, error) {
			return len(a.Items), true, nil
		}),
		typed.Command[int, bool]{Name: "fill"}.By(func(tx *ringcore.Tx, size int) (bool, error) {
			return true, texts.Put(tx, tx.Key(), fmt.Sprint(tx.Now())+strings.Repeat("x", size))
		}),
		typed.Query[struct{}, string]{Name: "get"}.By(func(tx *ringcore.Tx, _ struct{}) (string, error) {
			text, _, err := texts.Get(tx, tx.Key())
			return text, err
		}),
	})}})
}
