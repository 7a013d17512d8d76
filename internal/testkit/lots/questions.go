package lots

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Wallets also ask each other.
var (
	// Tip asks the wallet of that key to credit itself with 1. The answer credits 1 to the wallet that has asked.
	Tip    = typed.Command[string, None]{Service: "wallets", Name: "tip"}
	tipped = typed.Command[typed.Answer[Wallet], Wallet]{Service: "wallets", Name: "tipped", Internal: true}
)

func tip(tx *ringcore.Tx, wallet string) (None, error) {
	return None{}, Credit.Ask(tx, wallet, PaymentOf(1), tipped, "")
}

func takeTipped(tx *ringcore.Tx, answer typed.Answer[Wallet]) (Wallet, error) {
	if _, err := answer.Result(); err != nil {
		return Wallet{}, err
	}
	return credit(tx, PaymentOf(1))
}
