package main

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Account is the state of a key of the service accounts.
type Account struct{ Cents int64 }

var (
	deposit  = typed.Command[uint32, int64]{Service: "accounts", Name: "deposit"}
	withdraw = typed.Command[uint32, int64]{Service: "accounts", Name: "withdraw"}
	balance  = typed.Query[struct{}, int64]{Service: "accounts", Name: "balance"}

	errOverdrawn = typed.NewError("overdrawn", 409)
)

func onDeposit(_ *ringcore.Tx, a *Account, cents uint32) (int64, error) {
	a.Cents += int64(cents)
	return a.Cents, nil
}

func onWithdraw(_ *ringcore.Tx, a *Account, cents uint32) (int64, error) {
	if a.Cents < int64(cents) {
		return 0, errOverdrawn
	}
	a.Cents -= int64(cents)
	return a.Cents, nil
}

func onBalance(_ *ringcore.Tx, a Account, _ struct{}) (int64, error) { return a.Cents, nil }
