package random

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// The service of watchmen has a WhileLeading, which signs for the posts that its partition owns. Now and then it fails, panics,
// hangs, or ignores its context.

const (
	watchmenName = "watchmen"
	watchPosts   = 8

	// watchmanHangs is longer than a change of leader waits, together with the time after which the call is abandoned.
	watchmanHangs = 40 * time.Second
)

// signature is the state of a post.
type signature struct {
	Token  uint64
	Serial int64 // of the call of WhileLeading, in this process
	Wrong  []string
}

var (
	sign       = typed.Command[signature, none]{Service: watchmenName, Name: "sign"}
	lastSigned = typed.Query[none, signature]{Service: watchmenName, Name: "last signed"}

	lastWatchman atomic.Int64
	onWatch      sync.Map // the context of each call that runs, by Serial

	// emptyClusters counts the nodes that are a cluster of their own, and must stay empty for a join or a restore. A watchman
	// cannot tell in which cluster it runs, so none signs meanwhile.
	emptyClusters atomic.Int64
)

type watchman struct{ typed.Methods }

func watchmenService() ringcore.Service {
	return testcluster.Service(watchmenName, 0, watchman{typed.Methods{
		sign.By(typed.Update(onSign)),
		lastSigned.By(typed.Read(func(_ *ringcore.Tx, s signature, _ none) (signature, error) { return s, nil })),
	}})
}

func onSign(_ *ringcore.Tx, last *signature, s signature) (none, error) {
	if s.Token == last.Token && s.Serial != last.Serial {
		last.Wrong = append(last.Wrong, fmt.Sprintf("two calls have had the token %d", s.Token))
	}
	if s.Token >= last.Token {
		last.Token = s.Token
		last.Serial = s.Serial
	}
	return none{}, nil
}

func (watchman) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	own := signature{Token: lead.Token(), Serial: lastWatchman.Add(1)}
	var calls []typed.Keyed[signature]
	for post := range watchPosts {
		if key := fmt.Sprint(post); lead.Owns("", []byte(key)) {
			calls = append(calls, typed.Keyed[signature]{Key: key, Args: own}, typed.Keyed[signature]{Key: key, Args: own})
		}
	}
	mistake := rand.N(100)
	switch {
	case mistake < 5:
		return errors.New("the watchman has fallen asleep")
	case mistake < 7:
		panic("the watchman has stumbled")
	}
	onWatch.Store(own.Serial, ctx)
	defer onWatch.Delete(own.Serial)
	signed := false
	for !signed && system.Sleep(ctx, 100*time.Millisecond) {
		if emptyClusters.Load() > 0 {
			continue
		}
		signed = true
		sign.DoAll(ctx, lead, calls, func(_ int, _ none, err error) { signed = signed && err == nil })
	}
	<-lead.Resigning()
	switch {
	case mistake < 8 && ctx.Err() == nil:
		time.Sleep(watchmanHangs)
	case mistake < 15 && signed:
		time.Sleep(2 * time.Second)
		sign.DoAll(context.WithoutCancel(ctx), lead, calls, nil)
	}
	return nil
}

// wantWatched checks that the highest token of each post is that of a call which still leads. It would not be if a token had
// fallen, or if a partition had been left without its call.
func (r *run) wantWatched() {
	for post := range watchPosts {
		testcluster.Eventually(r.t, fmt.Sprint("post ", post, " is watched"), func() error {
			s, err := lastSigned.Do(r.t.Context(), r.running(), fmt.Sprint(post), none{})
			ctx, runs := onWatch.Load(s.Serial)
			if err == nil && (!runs || ctx.(context.Context).Err() != nil || len(s.Wrong) > 0) {
				err = fmt.Errorf("its last signature is %+v, and that call runs: %v", s, runs)
			}
			return err
		})
	}
}
