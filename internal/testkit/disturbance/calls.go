package disturbance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/typed"
)

// spareKey is a key that no workload uses. Neither does one use a key that begins with it.
const spareKey = "spare"

type none = struct{}

var calls = []Row{
	{Name: "a caller's timeout", Kind: Calls, begin: func(s *scene) { s.timeOut(15*time.Millisecond, 5*time.Millisecond) }},
	{Name: "a caller's timeout in a slow command", Kind: Calls, begin: func(s *scene) { s.timeOut(1500*time.Millisecond, time.Second) }},
	{Name: "a call with a wrong bucket", Kind: Calls, begin: useWrongBucket},
	{Name: "a handler panics", Kind: Calls, begin: func(s *scene) {
		s.callEach(func(at *node.Node, service string) {
			_, _ = panicCommand(service).Do(s.t.Context(), at, spareKey, none{})
		})
	}},
	{Name: "hot key", Kind: Calls, begin: floodKey},
	{
		Name: "another bucket is filled and cleared", Kind: Calls, Planned: true, begin: clearBucket,
		Routes: []string{"POST /v1/import", "PUT /v1/kv/{bucket}/{key}", "DELETE /v1/kv/{bucket}/{key}", "DELETE /v1/kv/{bucket}"},
	},
}

func napCommand(service string) typed.Command[time.Duration, none] {
	return typed.Command[time.Duration, none]{Service: service, Name: "spare.nap"}
}

func touchCommand(service string) typed.Command[none, none] {
	return typed.Command[none, none]{Service: service, Name: "spare.touch"}
}

func panicCommand(service string) typed.Command[none, none] {
	return typed.Command[none, none]{Service: service, Name: "spare.panic"}
}

func remindCommand(service string) typed.Command[none, none] {
	return typed.Command[none, none]{Service: service, Name: "spare.remind"}
}

// weighCommand stores a value in an old version, for a migration to rewrite.
func weighCommand(service string) typed.Command[none, none] {
	return typed.Command[none, none]{Service: service, Name: "spare.weigh"}
}

var (
	oldWeights = typed.Map[int]{Name: "spare.weights"}
	weights    = typed.Map[string]{Name: oldWeights.Name, Codec: typed.Versioned(2, typed.Upgrade(func(grams int) (string, error) {
		return fmt.Sprint(grams, " g"), nil
	}))}
)

// Methods returns the commands that rows call, on spare keys of a service. Each of Program.Targets must list them.
func Methods(service string) typed.Methods {
	return typed.Methods{
		napCommand(service).By(func(_ *ringcore.Tx, d time.Duration) (none, error) {
			time.Sleep(d)
			return none{}, nil
		}),
		touchCommand(service).By(func(tx *ringcore.Tx, _ none) (none, error) {
			return none{}, typed.Records[time.Time]{}.Put(tx, tx.Key(), tx.Now())
		}),
		weighCommand(service).By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, oldWeights.Put(tx, "last", 1) }),
		weights.Declare(),
		panicCommand(service).By(func(*ringcore.Tx, none) (none, error) { panic("an author's mistake") }),
		remindCommand(service).By(func(tx *ringcore.Tx, _ none) (none, error) {
			return none{}, touchCommand(service).At(tx, "reminder", tx.Now().Add(time.Hour), none{})
		}),
	}
}

func (st *Stage) touch(at *node.Node, service, key string) error {
	_, err := touchCommand(service).Do(st.t.Context(), at, key, none{})
	return err
}

// callEach makes a call to each target, side by side. What the caller gets does not matter.
func (s *scene) callEach(call func(at *node.Node, service string)) {
	s.do("call each service", func(at *node.Node) error {
		var callers sync.WaitGroup
		for _, service := range s.program.targets() {
			callers.Go(func() { call(at, service) })
		}
		callers.Wait()
		return nil
	})
}

// timeOut has a caller's deadline pass during a command that writes nothing.
func (s *scene) timeOut(takes, timeout time.Duration) {
	s.callEach(func(at *node.Node, service string) {
		ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
		defer cancel()
		_, _ = napCommand(service).Do(ctx, at, spareKey, takes)
	})
}

// useWrongBucket writes a state through one bucket, and then through another. The key is one that both buckets put into the
// same partition, so the second call is refused.
func useWrongBucket(s *scene) {
	const bucket = "wrong"
	ring := s.state().Ring
	key := spareKey
	for i := 0; ring.Locate("", []byte(key)) != ring.Locate(bucket, []byte(key)); i++ {
		key = fmt.Sprint(spareKey, i)
	}
	s.callEach(func(at *node.Node, service string) {
		if s.touch(at, service, key) != nil {
			return
		}
		mistaken := touchCommand(service)
		mistaken.Bucket = bucket
		_, _ = mistaken.Do(s.t.Context(), at, key, none{})
	})
}

// floodKey sends one key five times as many commands as it can run, for five seconds.
func floodKey(s *scene) {
	const takes = 250 * time.Millisecond
	s.callEach(func(at *node.Node, service string) {
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() { _, _ = napCommand(service).Do(s.t.Context(), at, spareKey, takes) })
			time.Sleep(takes / 5)
		}
		callers.Wait()
	})
}

func clearBucket(s *scene) {
	const bucket = "/v1/kv/" + spareKey
	s.post("/v1/import", map[string]string{"bucket": spareKey, "key": "imported", "value": "1"})
	s.do("put a key and delete it", func(at *node.Node) error {
		return errors.Join(s.send(at, http.MethodPut, bucket+"/put", 1, nil), s.send(at, http.MethodDelete, bucket+"/put", nil, nil))
	})
	s.do("clear the bucket", func(at *node.Node) error { return s.send(at, http.MethodDelete, bucket, nil, nil) })
}
