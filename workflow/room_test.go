package workflow_test

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestFanOutWaitsForRoom(t *testing.T) {
	testenv.Slow(t)
	fanOutWaitsForRoom(t, workflow.Do[[]byte, none])
}

func TestBranchesWaitForRoom(t *testing.T) {
	testenv.Slow(t)
	fanOutWaitsForRoom(t, func(w *workflow.Run, upload typed.Task[[]byte, none], payload []byte) *workflow.Future[none] {
		return workflow.Go(w, "upload", func() (none, error) { return workflow.Do(w, upload, payload).Wait() })
	})
}

func fanOutWaitsForRoom(t *testing.T, begin func(*workflow.Run, typed.Task[[]byte, none], []byte) *workflow.Future[none]) {
	testenv.SlowUnderRace(t)
	const tasks = 110
	upload := typed.Task[[]byte, none]{Service: "flows", Name: "upload", AtOnce: 1, Timeout: time.Hour}
	payload := bytes.Repeat([]byte("x"), 700<<10*3/4)
	fn := func(w *workflow.Run, _ int) (_ int, err error) {
		var all []*workflow.Future[none]
		for range tasks {
			all = append(all, begin(w, upload, payload))
		}
		for _, f := range all {
			if err := f.Err(); err != nil {
				return 0, err
			}
		}
		return len(all), nil
	}
	for _, canceled := range []bool{false, true} {
		var opens time.Time
		onUpload := func(ctx context.Context, _ typed.Run, _ []byte) (none, error) {
			select {
			case <-time.After(time.Until(opens)):
			case <-ctx.Done():
			}
			return none{}, ctx.Err()
		}
		tell(t, 1, fn, func(_ *testing.T, s story) {
			opens = time.Now().Add(45 * time.Second)
			s.start("a", 0)
			time.Sleep(20 * time.Second)
			s.wantQuiet()
			if canceled {
				s.cancel("a", nil)
				s.awaitState("a", workflow.Canceled, "")
				return
			}
			s.wantResult("a", tasks, nil)
		}, upload.By(onUpload))
	}
}

// Tasks under a Limit count against their group, and not against the command that they descend from.
func TestFanOutUnderALimitWaitsForRoomInItsOwnGroup(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	type file struct {
		Tenant int
		Data   string
	}
	const slowTenant, otherTenant = 1, 2
	upload := typed.Task[file, none]{
		Service: "flows", Name: "upload", Timeout: time.Hour,
		Limit: typed.Limit{AtOnce: 1}, LimitPer: typed.GroupOf(func(_ string, f file) string { return fmt.Sprint(f.Tenant) }),
	}
	onUpload := func(ctx context.Context, _ typed.Run, f file) (none, error) {
		if f.Tenant == slowTenant {
			<-ctx.Done()
		}
		return none{}, ctx.Err()
	}
	large := strings.Repeat("x", 900<<10)
	fn := func(w *workflow.Run, tenant int) (_ int, err error) {
		if err := w.After(0).Err(); err != nil { // the rest is no caller's command
			return 0, err
		}
		pairs := map[int]int{slowTenant: 450, otherTenant: 2}[tenant]
		var last *workflow.Future[none]
		for range pairs {
			workflow.Do(w, upload, file{Tenant: tenant})
			last = workflow.Do(w, upload, file{tenant, large})
		}
		return pairs, last.Err()
	}
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", slowTenant)
		time.Sleep(20 * time.Second)
		if parked := s.calls(admin.DeferredQuery{Parked: true, Limit: 1}).Calls; len(parked) > 0 {
			t.Fatalf("%s is parked: %s", parked[0].Method, parked[0].Error)
		}
		if steps := len(s.awaitState("a", workflow.Running, "").Steps); steps > 160 {
			t.Errorf("the run has begun %d steps, of which every second has 900 KiB", steps)
		}
		for n := range 16 { // some are in the same partition
			s.start(fmt.Sprint(n), otherTenant)
			s.awaitState(fmt.Sprint(n), workflow.Completed, "")
		}
	}, upload.By(onUpload))
}

// asBytes stores a slice of bytes as it is, which JSON would make a third longer.
type asBytes struct{ typed.JSON }

func (c asBytes) Marshal(v any) ([]byte, error) {
	switch b := v.(type) {
	case []byte:
		return b, nil
	case *[]byte:
		return *b, nil
	}
	return c.JSON.Marshal(v)
}

func (c asBytes) Unmarshal(data []byte, v any) error {
	if b, ok := v.(*[]byte); ok {
		*b = bytes.Clone(data)
		return nil
	}
	return c.JSON.Unmarshal(data, v)
}

func TestArgumentsAreMeasuredInTheirOwnCodec(t *testing.T) {
	task := typed.Task[[]byte, int]{Service: "flows", Name: "bytes", Codec: asBytes{}}
	fn := func(w *workflow.Run, n int) (int, error) { return workflow.Do(w, task, make([]byte, n)).Wait() }
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("fits", 750<<10)
		s.awaitState("fits", workflow.Completed, "")
		s.wantResult("fits", 750<<10, nil)
		s.start("a", 961<<10)
		s.awaitState("a", workflow.Held, "984064 bytes, over 983040")
	}, task.By(func(_ context.Context, _ typed.Run, b []byte) (int, error) { return len(b), nil }))
}

func TestResidentFunctionsLeaveWhenTheHeapIsShort(t *testing.T) {
	tellResident(t, 1, addsUp, func(t *testing.T, s story, v *visits) {
		for _, key := range []string{"idle", "busy"} {
			s.start(key, 0)
			s.signal(key, 1)
		}
		v.wantOpen(t, 2)

		kept := make([]byte, 512<<20) // as by the functions, without their estimate knowing
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 30))
		runtime.GC()
		s.signal("busy", 1)
		time.Sleep(6 * time.Second)
		v.wantOpen(t, 0)

		runtime.KeepAlive(kept)
		runtime.GC()
		debug.SetMemoryLimit(1 << 40)
		s.signal("busy", 1)
		v.wantOpen(t, 1)
		s.signal("busy", 0)
		s.wantResult("busy", 3, nil)
	})
}
