package deployed

import (
	"context"
	"crypto/tls"
	"errors"
	"iter"
	"net/http"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// probe is a check that is repeated.
type probe struct {
	check           func(context.Context) error
	period, timeout time.Duration
	failures        int // so many in a row count
}

// verdicts yields nil after each success, and the error once enough checks in a row have failed. A probe that is not
// declared succeeds once.
func (p *probe) verdicts(ctx context.Context) iter.Seq[error] {
	return func(yield func(error) bool) {
		if p == nil {
			yield(nil)
			return
		}
		for failed := 0; ; system.Sleep(ctx, p.period) {
			try, cancel := context.WithTimeout(ctx, p.timeout)
			err := p.check(try)
			cancel()
			if ctx.Err() != nil {
				return
			}
			failed++
			if err == nil {
				failed = 0
			} else if failed < p.failures {
				continue
			}
			if !yield(err) {
				return
			}
		}
	}
}

// runProbes probes one run of the process. Where Kubernetes would kill it, the test fails.
func (in *Instance) runProbes(ctx context.Context) {
	for err := range in.startup.verdicts(ctx) {
		if err == nil {
			break
		}
		in.w.t.Errorf("%s fails its startup probe: %v", in.name, err)
	}
	var liveness sync.WaitGroup
	defer liveness.Wait()
	liveness.Go(func() {
		for err := range in.liveness.verdicts(ctx) {
			if err != nil {
				in.w.t.Errorf("%s fails its liveness probe: %v", in.name, err)
			}
		}
	})
	for err := range in.readiness.verdicts(ctx) {
		ready := err == nil
		was := in.ready.Swap(ready)
		if was != ready {
			in.w.Logf("%s/%s is ready: %t", in.group, in.name, ready)
		}
	}
}

// httpCheck asks as the kubelet does: on a new connection, without credentials, and trusting any certificate.
func httpCheck(url string) func(context.Context) error {
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		res, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode >= http.StatusBadRequest {
			return errors.New(res.Status)
		}
		return nil
	}
}

func execCheck(c *container, command []string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := c.run(ctx, command)
		return err
	}
}
