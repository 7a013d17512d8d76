package ringcoretest

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/typed"
)

// As makes calls through n as if its PublicHandler had authenticated the end user of that name. Handlers get the name from
// tx.Caller(), and methods that are not Public fail. A followed query is polled. Errors keep the text that
// PublicHandler would move to the log.
//
//	_, err := say.Do(ctx, ringcoretest.As(c.Node(0), "ann"), "kitchen", "hello")
func As(n *ringcore.Node, name string) typed.Caller { return endUser{n, name} }

type endUser struct {
	node typed.Caller
	name string
}

func (u endUser) Command(ctx context.Context, service string, call ringcore.Call) (_ []byte, err error) {
	call.Body, err = enduser.Wrap(u.name, call.Body)
	if err != nil {
		return nil, err
	}
	return unmarked(u.node.Command(enduser.Vouch(ctx, u.name), service, call))
}

func (u endUser) Query(ctx context.Context, service string, call ringcore.Call) (_ []byte, err error) {
	call.Body, err = enduser.Wrap(u.name, call.Body)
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
