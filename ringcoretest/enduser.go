package ringcoretest

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/typed"
)

// As returns a caller that acts as the named end user, as if n's PublicHandler had authenticated them. Handlers get the
// name from tx.Caller(), and calls of methods that are not Public fail. There are two differences from PublicHandler: a
// subscription to a query (Follow) works by polling, and the text of Ringcore's own errors is not hidden from the user.
//
//	_, err := say.Do(ctx, ringcoretest.As(c.Node(0), "ann"), "kitchen", "hello")
func As(n *ringcore.Node, name string) typed.Caller { return endUser{n, name} }

type endUser struct {
	node typed.Caller
	name string
}

func (u endUser) Command(ctx context.Context, service string, call ringcore.Call) (_ []byte, err error) {
	call.Body, err = header.WithUser(u.name, call.Body)
	if err != nil {
		return nil, err
	}
	return unmarked(u.node.Command(enduser.Vouch(ctx, u.name), service, call))
}

func (u endUser) Query(ctx context.Context, service string, call ringcore.Call) (_ []byte, err error) {
	call.Body, err = header.WithUser(u.name, call.Body)
	if err != nil {
		return nil, err
	}
	return unmarked(u.node.Query(enduser.Vouch(ctx, u.name), service, call))
}

func (endUser) Cover(context.Context, string, []byte, ringcore.CoverOptions, func(ringcore.CoverItem) error) (ringcore.CoverResult, error) {
	return ringcore.CoverResult{}, ringcore.Errorf(ringcore.CodeRefused, "end users cannot run coverage queries")
}

func unmarked(reply []byte, err error) ([]byte, error) {
	_, err = enduser.Unmark(err, enduser.MarksErrors)
	return reply, err
}
