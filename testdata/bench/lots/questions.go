package lots

import (
	"strconv"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Wallets also ask each other.
var (
	// Tip asks the wallet of that number to credit itself with 1. The answer credits 1 to the wallet that has asked.
	Tip    = typed.Command[int, None]{Service: "wallets", Name: "tip"}
	tipped = typed.Command[typed.Answer[int], int]{Service: "wallets", Name: "tipped", Internal: true}
)

func tip(tx *ringcore.Tx, wallet int) (None, error) {
	return None{}, Credit.Ask(tx, strconv.Itoa(wallet%Wallets), 1, tipped, "")
}

func takeTipped(tx *ringcore.Tx, answer typed.Answer[int]) (int, error) {
	if _, err := answer.Result(); err != nil {
		return 0, err
	}
	return credit(tx, 1)
}
