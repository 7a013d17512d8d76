// Ratelimit is a rate limiter for a fleet: however many nodes ask, a key gets no more than its rate, because
// the leader of its partition counts for it.
package main

import (
	"flag"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

// bucket is what is kept of a key: tokens that were left at a time.
type bucket struct {
	Tokens float64
	At     time.Time
}

type (
	take struct {
		N         float64
		Burst     float64 // tokens that a bucket holds
		PerSecond float64 // tokens that it gets
	}
	taken struct {
		OK      bool
		Left    float64
		RetryIn time.Duration // if not OK
	}
)

var takeTokens = typed.Command[take, taken]{Service: "limits", Name: "take"}

var service = typed.Service("limits", takeTokens.By(typed.Update(onTake)))

func onTake(tx *ringcore.Tx, stored *bucket, a take) (taken, error) {
	if a.N > a.Burst || a.PerSecond <= 0 {
		return taken{}, ringcore.Errorf(ringcore.CodeBadRequest, "a bucket of %g tokens that gets %g a second cannot give %g", a.Burst, a.PerSecond, a.N)
	}
	now := tx.Now() // the cluster's time: the next command may run on another node
	if typed.IsNew(tx) {
		*stored = bucket{Tokens: a.Burst, At: now}
	}
	b := stored.refilled(now, a) // a copy, so that a refusal writes nothing
	if b.Tokens < a.N {
		return taken{Left: b.Tokens, RetryIn: time.Duration((a.N - b.Tokens) / a.PerSecond * float64(time.Second))}, nil
	}
	b.Tokens -= a.N
	*stored = b
	return taken{OK: true, Left: b.Tokens}, nil
}

func (b bucket) refilled(now time.Time, a take) bucket {
	if now.Before(b.At) {
		return b
	}
	return bucket{Tokens: min(a.Burst, b.Tokens+now.Sub(b.At).Seconds()*a.PerSecond), At: now}
}

// handler answers 200 or 429.
func handler(n *ringcore.Node, limit take) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /take/{key}", func(w http.ResponseWriter, r *http.Request) {
		t, err := takeTokens.Do(r.Context(), n, r.PathValue("key"), limit)
		switch {
		case err != nil:
			problem.Write(w, r, err)
		case !t.OK:
			w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(t.RetryIn.Seconds()))))
			http.Error(w, "too many", http.StatusTooManyRequests)
		default:
			fmt.Fprintf(w, "%.0f left\n", t.Left)
		}
	})
	return mux
}

func main() {
	limit := take{N: 1}
	cli.Program{
		Config:  ringcore.Config{Services: []ringcore.Service{service}, WithoutKV: true},
		Handler: func(n *ringcore.Node) http.Handler { return handler(n, limit) },
		Flags: func(fs *flag.FlagSet) {
			fs.Float64Var(&limit.Burst, "burst", 10, "requests at once")
			fs.Float64Var(&limit.PerSecond, "rate", 5, "requests a second")
		},
	}.Main()
}
