package lots

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// CatalogsEnv is a variable that, if set, has a node run the two catalogs.
const CatalogsEnv = "LOTS_CATALOGS"

// Catalog names a service whose keys are indexed by their state, the name of a shelf.
type Catalog string

// The catalogs, which differ only in how many keys they are given.
const (
	Small Catalog = "small"
	Large Catalog = "large"
)

// Shelve puts a key on a shelf.
func (c Catalog) Shelve() typed.Command[string, None] {
	return typed.Command[string, None]{Service: string(c), Name: "shelve"}
}

// ByShelf lists the keys on a shelf.
func (c Catalog) ByShelf() typed.Index[string] {
	return typed.Index[string]{Service: string(c), Name: "by-shelf"}
}

// Service returns the catalog's service.
func (c Catalog) Service() ringcore.Service {
	shelve := func(_ *ringcore.Tx, shelf *string, to string) (None, error) {
		*shelf = to
		return None{}, nil
	}
	terms := func(shelf string) []typed.Term { return []typed.Term{{Text: shelf}} }
	return typed.Service(string(c), c.Shelve().By(typed.Update(shelve)), c.ByShelf().By(terms))
}
