// Bank moves money between accounts with Ask, and finds an account's transfers with an index.
package main

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

// statement lists the transfers that are done by their two accounts, the newest first.
var statement = typed.Index[Transfer]{Service: "transfers", Name: "statement", Descending: true}

func accountsOf(t Transfer) []typed.Term {
	if t.State != "done" {
		return nil
	}
	begun := t.Begun.UTC().Format("2006-01-02T15:04:05.000Z") // of a fixed width, so it sorts as text
	return []typed.Term{{Text: t.From, Order: begun}, {Text: t.To, Order: begun}}
}

var services = []ringcore.Service{
	typed.Service("accounts",
		deposit.By(typed.Update(onDeposit)),
		withdraw.By(typed.Update(onWithdraw)),
		balance.By(typed.Read(onBalance))),
	typed.Service("transfers",
		start.By(typed.Update(onStart)),
		withdrawn.By(typed.Update(onWithdrawn)),
		get.By(typed.Read(onGet)),
		statement.By(accountsOf)),
}

func main() { cli.Main(ringcore.Config{Services: services}) }
