package typed_test

import (
	"io"
	"math/big"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// The methods of a big.Int have pointer receivers.
func TestBigNumberIsStoredAndAnswered(t *testing.T) {
	t.Parallel()
	type amount struct{ Wei big.Int }
	var amounts typed.Records[amount]
	add := typed.Command[amount, amount]{Service: "ledger", Name: "add"}
	methods := typed.Methods{add.By(func(tx *ringcore.Tx, a amount) (amount, error) {
		sum, _, err := amounts.Get(tx, tx.Key())
		if err != nil {
			return sum, err
		}
		sum.Wei.Add(&sum.Wei, &a.Wei)
		return sum, amounts.Put(tx, tx.Key(), sum)
	})}
	ledger := ringcore.Service{Name: "ledger", N: 1, New: func(ringcore.Partition) ringcore.Vnode { return methods }}
	ringcoretest.Simulate(t, 1, with(ledger), func(t *testing.T, c *ringcoretest.Cluster) {
		if sum, err := add.Do(t.Context(), c.Node(0), "ann", amount{*big.NewInt(5)}); err != nil || sum.Wei.Int64() != 5 {
			t.Errorf("in Go: %v, %v", &sum.Wei, err)
		}
		url := "http://" + c.Node(0).Info().HTTPAddr + "/v1/services/ledger/add/ann"
		res := must(c.HTTPClient().Post(url, "application/json", strings.NewReader(`{"Wei":100000000000000000000}`)))
		defer res.Body.Close()
		if got := strings.TrimSpace(string(must(io.ReadAll(res.Body)))); got != `{"Wei":100000000000000000005}` {
			t.Errorf("over HTTP: %s", got)
		}
	})
}
