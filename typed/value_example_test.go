package typed_test

import (
	"fmt"

	"github.com/ringcore/ringcore/typed"
)

// A release that does not know the field Credit learns of it, and keeps it.
func ExampleEncode() {
	type Plan struct{ Month int }
	stored := []byte(`{"Month":1,"Credit":500,"Note":""}`)

	plan, unread, err := typed.Decode[Plan](nil, stored)
	fmt.Println(plan, unread, err)

	plan.Month++
	next, err := typed.Encode(nil, nil, plan, stored)
	fmt.Println(string(next), err)
	// Output:
	// {1} [Credit] <nil>
	// {"Month":2,"Credit":500,"Note":""} <nil>
}
