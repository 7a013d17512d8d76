package units

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Load is one kind of work.
type Load struct {
	Unit func(caller int) error // does one unit, and checks its reply
	Adds int                    // the additions that a unit causes
	Warm int                    // the units that each caller should do before a measurement
	// Drained returns nil once the work that outlasts the calls is done, apart from additions. It may be nil.
	Drained func() error
}

// Driver makes the loads for one cluster.
type Driver struct {
	Client *client.Client
	Web    *http.Client
	URLs   []string // of the nodes' HTTP API

	serial atomic.Uint64
}

var ctx = context.Background()

// Load returns the load of that name, for callers that are numbered from 0.
func (d *Driver) Load(name string, callers int) Load {
	on := typed.Client(d.Client)
	switch name {
	case "put":
		value := bytes.Repeat([]byte("v"), 100)
		return Load{Warm: 8, Unit: func(int) error { return d.Client.Put(ctx, "default", []byte(d.anyKey()), value, client.WriteOptions{}) }}
	case "get":
		return d.gets(callers)
	case "query":
		return d.queries(on, callers)
	case "command":
		return Load{Adds: 1, Warm: 8, Unit: func(int) error { return errOf(add.Do(ctx, on, d.anyKey(), count{1})) }}
	case "http":
		return Load{Adds: 1, Warm: 2, Unit: d.addOverHTTP}
	case "message": // the warm-up lets most pairs of partitions meet
		return Load{Adds: 1, Warm: 32, Unit: func(int) error { return errOf(send.Do(ctx, on, d.anyKey(), d.anyKey())) }}
	case "ask":
		return Load{Adds: 2, Warm: 8, Unit: func(int) error { return errOf(ask.Do(ctx, on, d.anyKey(), d.anyKey())) }}
	case "task":
		return Load{Adds: 1, Warm: 2, Unit: func(int) error { return errOf(begin.Do(ctx, on, d.anyKey(), none{})) }}
	case "run":
		return Load{Warm: 8, Unit: func(int) error { return run(on, ofTasks, d.freshKey(), count{}) }}
	case "run+removal":
		return d.removedRuns(on, callers)
	case "run-calls":
		return Load{Adds: 3, Warm: 32, Unit: func(int) error {
			return run(on, ofCalls, d.freshKey(), []string{d.anyKey(), d.anyKey(), d.anyKey()})
		}}
	case "run-hot":
		return Load{Adds: 3, Warm: 2, Unit: func(int) error { return run(on, ofCalls, d.freshKey(), []string{"hot", "hot", "hot"}) }}
	case "update-1k", "update-once", "update-index", "update-reindex":
		return d.updates(on, name, callers, 16, 9)
	case "update-10k":
		return d.updates(on, name, callers, 4, 99)
	case "update-100k":
		return d.updates(on, name, callers, 1, 999)
	}
	panic("there is no load " + name)
}

// CheckTotal returns an error unless so many additions are stored.
func (d *Driver) CheckTotal(adds int) error {
	sum, err := total.Do(ctx, typed.Client(d.Client), none{})
	return expect(adds, count{sum}, err)
}

// scattered returns the next number of a fixed sequence that looks random and does not repeat.
func (d *Driver) scattered() uint64 {
	const odd = 0x9e3779b97f4a7c15
	n := d.serial.Add(1) * odd
	return (n ^ n>>32) * odd
}

func (d *Driver) anyKey() string   { return strconv.FormatUint(d.scattered()>>32%10_000, 10) }
func (d *Driver) freshKey() string { return strconv.FormatUint(d.scattered(), 16) }

func errOf[R any](_ R, err error) error { return err }

func expect(want int, got count, err error) error {
	if err == nil && got.N != want {
		return fmt.Errorf("got %d, want %d", got.N, want)
	}
	return err
}

// readKeys is the number of keys that each caller of a read writes in its warm-up, and then reads in turn.
const readKeys = 8

// reads returns a load whose callers each write their own keys once, and from then on read them.
func reads(callers int, write, read func(key string) error) Load {
	done := make([]int, callers)
	return Load{Warm: 2 * readKeys, Unit: func(caller int) error {
		n := done[caller]
		done[caller]++
		key := "read/" + strconv.Itoa(caller*readKeys+n%readKeys)
		if n < readKeys {
			return write(key)
		}
		return read(key)
	}}
}

func (d *Driver) gets(callers int) Load {
	value := bytes.Repeat([]byte("v"), 100)
	put := func(key string) error { return d.Client.Put(ctx, "default", []byte(key), value, client.WriteOptions{}) }
	get := func(key string) error { return errOf(d.Client.Get(ctx, "default", []byte(key), client.ReadOptions{})) }
	return reads(callers, put, get)
}

func (d *Driver) queries(on typed.Caller, callers int) Load {
	create := func(key string) error { return errOf(edit.Do(ctx, on, key, change{Lines: 1})) }
	query := func(key string) error {
		got, err := version.Do(ctx, on, key, none{})
		return expect(1, got, err)
	}
	return reads(callers, create, query)
}

func (d *Driver) addOverHTTP(caller int) error {
	url := d.URLs[caller%len(d.URLs)] + "/v1/services/counts/add/" + d.anyKey()
	reply, err := d.Web.Post(url, "application/json", strings.NewReader(`{"N":1}`))
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if reply.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %.300s", reply.Status, body)
	}
	return err
}

func run[A any](on typed.Caller, f workflow.Workflow[A, count], key string, args A) error {
	if err := f.Start(ctx, on, key, args); err != nil {
		return err
	}
	got, err := f.Result(ctx, on, key)
	return expect(3, got, err)
}

func (d *Driver) removedRuns(on typed.Caller, callers int) Load {
	last := make([]string, callers)
	return Load{
		Unit: func(caller int) error {
			last[caller] = d.freshKey()
			began := time.Now()
			err := run(on, brief, last[caller], count{})
			if errors.Is(err, ringcore.ErrNotFound) && time.Since(began) > keep { // the machine has stalled
				return nil
			}
			return err
		},
		Drained: everyCaller(callers, func(caller int) error {
			_, err := brief.Status().Do(ctx, on, last[caller], none{})
			if errors.Is(err, ringcore.ErrNotFound) {
				return nil
			}
			return errors.Join(errors.New("a run is still kept"), err)
		}),
	}
}

// updates edits carts of so many lines. Each caller has its own keys, and so knows every reply.
func (d *Driver) updates(on typed.Caller, name string, callers, keys, lines int) Load {
	done := make([]int, callers)
	edited := func(caller, n int) (key, status string) {
		term := caller*keys + n%keys
		if name == "update-reindex" {
			term += n / keys
		}
		return fmt.Sprint(name, "/", caller, "/", n%keys), fmt.Sprint(name, term%256)
	}
	listed := strings.HasSuffix(name, "index")
	l := Load{Warm: keys, Unit: func(caller int) error {
		command := edit
		if listed {
			command = editListed
		} else if name == "update-once" {
			command = edit.Once(d.freshKey())
		}
		n := done[caller]
		done[caller]++
		key, status := edited(caller, n)
		got, err := command.Do(ctx, on, key, change{lines, n % 9, status})
		return expect(n/keys+1, got, err)
	}}
	if listed {
		l.Drained = everyCaller(callers, func(caller int) error {
			key, status := edited(caller, done[caller]-1)
			page, err := byStatus.Page(ctx, on, status, typed.Paging{})
			if err == nil && !slices.Contains(page.Items, typed.Match{Key: key}) {
				return fmt.Errorf("the index lacks %s", key)
			}
			return err
		})
	}
	return l
}

// everyCaller returns a check of all callers, which goes on where it last failed.
func everyCaller(callers int, check func(caller int) error) func() error {
	next := 0
	return func() error {
		for ; next < callers; next++ {
			if err := check(next); err != nil {
				return err
			}
		}
		next = 0
		return nil
	}
}
