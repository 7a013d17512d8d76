package main

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Stock is the state of an item.
type Stock struct {
	Left int64 `json:"left"`
}

// Reservation is what an order takes of an item.
type Reservation struct {
	Order string `json:"order"`
	Count uint32 `json:"count"`
}

var (
	add     = typed.Command[uint32, int64]{Service: "stock", Name: "add"}
	get     = typed.Query[none, int64]{Service: "stock", Name: "get"}
	reserve = typed.Command[Reservation, none]{Service: "stock", Name: "reserve", Internal: true}
	release = typed.Command[string, none]{Service: "stock", Name: "release", Internal: true}

	taken      = typed.Map[uint32]{Name: "taken"} // by order
	errSoldOut = typed.NewError("sold_out", 409)
)

var stock = typed.Service("stock",
	add.By(typed.Update(onAdd)), get.By(typed.Read(onGet)),
	reserve.By(typed.Update(onReserve)), release.By(typed.Update(onRelease)), taken.Declare(),
)

func onAdd(_ *ringcore.Tx, s *Stock, count uint32) (int64, error) {
	s.Left += int64(count)
	return s.Left, nil
}

func onGet(_ *ringcore.Tx, s Stock, _ none) (int64, error) { return s.Left, nil }

func onReserve(tx *ringcore.Tx, s *Stock, r Reservation) (none, error) {
	if s.Left < int64(r.Count) {
		return none{}, errSoldOut
	}
	s.Left -= int64(r.Count)
	return none{}, taken.Put(tx, r.Order, r.Count)
}

// onRelease puts back what the order has taken, which may be nothing.
func onRelease(tx *ringcore.Tx, s *Stock, order string) (none, error) {
	count, found, err := taken.Get(tx, order)
	if !found || err != nil {
		return none{}, err
	}
	s.Left += int64(count)
	return none{}, taken.Delete(tx, order)
}
