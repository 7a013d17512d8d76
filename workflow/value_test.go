package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// quoting is a release whose task returns quote, and whose run returns what it reads of that after a signal.
func quoting[Q any](quote Q, read func(Q) int) []workflow.Part {
	task := typed.Task[none, Q]{Service: "flows", Name: "quote"}
	return []workflow.Part{
		task.By(func(context.Context, typed.Run, none) (Q, error) { return quote, nil }),
		flow.By(func(w *workflow.Run, _ int) (int, error) {
			q, err := workflow.Do(w, task, none{}).Wait()
			return read(q), errors.Join(err, number.Next(w).Err())
		}),
	}
}

func TestRenamedFieldHoldsTheRunAndARemovedOneWarns(t *testing.T) {
	type (
		first   struct{ Price, Tax int }
		renamed struct{ Cents, Tax int }
		omitted struct {
			Amount int `json:",omitempty"`
		}
		shorter struct{ Price int }
	)
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.deploy(s.Nodes(), quoting(first{500, 5}, func(q first) int { return q.Price })...)
		s.start("a", 0)
		s.Skip(time.Minute)
		s.deploy(s.Nodes(), quoting(renamed{}, func(q renamed) int { return q.Cents })...)
		s.signal("a", 1)
		s.awaitState("a", workflow.Held, "Cents")
		s.deploy(s.Nodes(), quoting(omitted{}, func(q omitted) int { return q.Amount })...)
		s.awaitState("a", workflow.Held, "Amount")
		s.deploy(s.Nodes(), quoting(shorter{}, func(q shorter) int { return q.Price })...)
		s.wantResult("a", 500, nil)
		s.wantWarning("does not read Tax")
	})
}

// money is a value that only moneyCodec can write.
type (
	money      struct{ cents int }
	moneyCodec struct{}
)

func (moneyCodec) Marshal(v any) ([]byte, error) { return fmt.Append(nil, v.(money).cents), nil }

func (moneyCodec) Unmarshal(data []byte, v any) (err error) {
	v.(*money).cents, err = strconv.Atoi(string(data))
	return err
}

func TestOutcomeArrivesThroughItsOwnCodec(t *testing.T) {
	task := typed.Task[money, money]{Service: "flows", Name: "echo", Codec: moneyCodec{}}
	command := typed.Command[money, money]{Service: "flows", Name: "echo", Codec: moneyCodec{}}
	fn := func(w *workflow.Run, n int) (int, error) {
		m, taskErr := workflow.Do(w, task, money{n}).Wait()
		m, callErr := workflow.Call(w, command, "b", m).Wait()
		return m.cents, errors.Join(taskErr, callErr)
	}
	onTask := func(_ context.Context, _ typed.Run, m money) (money, error) { return m, nil }
	onCommand := func(_ *ringcore.Tx, m money) (money, error) { return m, nil }
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 99)
		s.wantResult("a", 99, nil)
	}, task.By(onTask), command.By(onCommand))
}

func TestLocalValueThatJSONWouldChangeHoldsTheRun(t *testing.T) {
	fn := func(w *workflow.Run, _ int) (_ int, err error) {
		if w.Key() == "unexported" {
			_, err = workflow.Local(w, "value", func() (money, error) { return money{5}, nil })
		} else {
			_, err = workflow.Local(w, "value", func() (any, error) { return int64(9007199254740993), nil })
		}
		return 0, err
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		for _, key := range []string{"unexported", "rounded"} {
			s.start(key, 0)
			s.awaitState(key, workflow.Held, "cannot be stored as JSON")
		}
	})
}

func TestRestartKeepsFieldsOfANewerRelease(t *testing.T) {
	type (
		oldPlan struct{ Month int }
		newPlan struct{ Month, Credit int }
	)
	older := workflow.Workflow[oldPlan, newPlan]{Service: "flows", Name: "renew"}
	newer := workflow.Workflow[newPlan, newPlan]{Service: "flows", Name: "renew"}
	ends := newer.By(func(w *workflow.Run, p newPlan) (newPlan, error) { return p, number.Next(w).Err() })
	restarts := older.By(func(w *workflow.Run, p oldPlan) (newPlan, error) {
		_ = number.Next(w).Err()
		p.Month++
		return older.Restart(p)
	})
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		must(t, newer.Start(t.Context(), s.Node(0), "a", newPlan{1, 500}))
		s.deploy(s.Nodes(), restarts)
		s.signal("a", 1)
		s.signal("a", 1)
		s.deploy(s.Nodes(), ends)
		s.signal("a", 1)
		if got, err := newer.Result(t.Context(), s.Node(0), "a"); got != (newPlan{3, 500}) {
			t.Errorf("got %+v, %v", got, err)
		}
	}, ends)
}

func TestStepErrorMatchesPlainErrors(t *testing.T) {
	read := typed.Task[none, none]{Service: "flows", Name: "read"}
	onRead := func(context.Context, typed.Run, none) (none, error) {
		return none{}, typed.Permanent(fmt.Errorf("read the list: %w", io.EOF))
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		_, local := workflow.Local(w, "read", func() (none, error) { return none{}, io.ErrUnexpectedEOF })
		_, lookalike := workflow.Local(w, "read", func() (none, error) { return none{}, errors.New(errRefused.Error()) })
		if errors.Is(local, io.EOF) || errors.Is(lookalike, errRefused) {
			return 0, errGivenUp
		}
		return 0, errors.Join(matches(local, io.ErrUnexpectedEOF), matches(workflow.Do(w, read, none{}).Err(), io.EOF))
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 0, nil)
	}, read.By(onRead))
}

func TestStateThatIsTooLargeHoldsTheRun(t *testing.T) {
	fn := func(w *workflow.Run, size int) (int, error) {
		_ = w.After(time.Second).Err()
		return workflow.Update(w, "fill", func(state *string) (int, error) {
			*state = strings.Repeat("<", size)
			return 0, nil
		})
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("large", 2_200_000)
		s.awaitState("large", workflow.Held, "the key's state")
		s.start("fits", 900<<10)
		s.awaitState("fits", workflow.Completed, "")
	})
}

func TestAskNeedsAnAnswerCodecForWhatJSONCannotHold(t *testing.T) {
	echo := typed.Command[money, money]{Service: "flows", Name: "echo", Codec: moneyCodec{}}
	ask := typed.Command[none, none]{Service: "flows", Name: "ask"}
	plain := typed.Command[typed.Answer[money], none]{Service: "flows", Name: "plain"}
	coded := typed.Command[typed.Answer[money], none]{Service: "flows", Name: "coded", Codec: typed.AnswerCodec(moneyCodec{})}
	onEcho := func(_ *ringcore.Tx, m money) (money, error) { return m, nil }
	onAsk := func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, errors.Join(echo.Ask(tx, "b", money{99}, plain, "plain"), echo.Ask(tx, "b", money{99}, coded, "coded"))
	}
	onAnswer := func(tx *ringcore.Tx, a typed.Answer[money]) (none, error) {
		if a.Problem != nil {
			return none{}, note.Send(tx, a.Tag, -1)
		}
		return none{}, note.Send(tx, a.Tag, a.Value.cents)
	}
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		_, err := ask.Do(t.Context(), s.Node(0), "a", none{})
		must(t, err)
		s.Skip(time.Minute)
		s.wantNotes("plain", -1)
		s.wantNotes("coded", 99)
	}, echo.By(onEcho), ask.By(onAsk), plain.By(onAnswer), coded.By(onAnswer))
}

func TestOptionalFieldIsNoRenamedOne(t *testing.T) {
	testenv.Long(t)
	type (
		older struct {
			Price int
			Note  string `json:",omitempty"`
		}
		newer struct {
			Price, Tax int
			Note       string `json:",omitempty"`
		}
	)
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.deploy(s.Nodes(), quoting(newer{Price: 500, Tax: 5}, func(q newer) int { return q.Price })...)
		s.start("a", 0)
		s.Skip(time.Minute)
		s.deploy(s.Nodes(), quoting(older{}, func(q older) int { return q.Price })...)
		s.signal("a", 1)
		s.awaitState("a", workflow.Completed, "")
		s.wantWarning("does not read Tax")
	})
}

// charging is a release whose task returns receipt. The run reads that after a signal.
func charging[R any](receipt R, read func(R) int) []workflow.Part {
	task := typed.Task[none, R]{Service: "flows", Name: "charge"}
	return []workflow.Part{
		task.By(func(context.Context, typed.Run, none) (R, error) { return receipt, nil }),
		flow.By(func(w *workflow.Run, _ int) (int, error) {
			charge := workflow.Do(w, task, none{})
			if err := errors.Join(charge.Err(), number.Next(w).Err()); err != nil {
				return 0, err
			}
			r, err := charge.Wait()
			return read(r), err
		}),
	}
}

func TestDamagedResultHoldsTheRunThatReadsIt(t *testing.T) {
	testenv.Long(t)
	type (
		hidden   struct{ Cents, fee int }
		exported struct{ Cents, Fee int }
		tagged   struct {
			Cents int
			fee   int `json:"-"`
		}
	)
	const key = "a"
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.deploy(s.Nodes(), charging(hidden{500, 5}, func(r hidden) int { return r.Cents + r.fee })...)
		s.start(key, 0)
		s.Skip(time.Minute)
		s.awaitState(key, workflow.Running, "")
		s.signal(key, 1)
		s.awaitState(key, workflow.Held, "fee")
		s.deploy(s.Nodes(), charging(exported{}, func(r exported) int { return r.Cents + r.Fee })...)
		s.awaitState(key, workflow.Held, "workflow_test.exported")
		s.deploy(s.Nodes(), charging(tagged{}, func(r tagged) int { return r.Cents + r.fee })...)
		s.wantResult(key, 500, nil)
	})
}

func TestDamagedTextIsReadAsRawJSON(t *testing.T) {
	testenv.Long(t)
	tell(t, 1, readsOne, func(_ *testing.T, s story) {
		s.deploy(s.Nodes(), charging("é"[:1], func(string) int { return 0 })...)
		s.start("task", 0)
		s.signal("task", 1)
		s.awaitState("task", workflow.Held, "json.RawMessage")
		s.deploy(s.Nodes(), charging(nil, func(raw json.RawMessage) int { return len(raw) })...)
		s.wantResult("task", len(`"\ufffd"`), nil)
	})
}

func TestStepErrorIsAProblemInBothFormats(t *testing.T) {
	testenv.Long(t)
	fn := func(w *workflow.Run, _ int) (int, error) {
		_, err := workflow.Local(w, "read", func() (none, error) { return none{}, io.EOF })
		problem, ok := any(err).(*typed.Problem)
		if !ok {
			return 0, fmt.Errorf("the step's error is a %T", err)
		}
		_, storeErr := workflow.Local(w, "keep", func() (*typed.Problem, error) { return problem, nil })
		if errors.Is(err, io.EOF) {
			return 1, storeErr
		}
		return 0, storeErr
	}
	for level := range 2 {
		cfg := config(flow.By(fn))
		cfg.Hold = map[string]int{"workflow-journal": level}
		ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
			s := story{c, t}
			s.start("a", 0)
			s.wantResult("a", level, nil) // the old format matches no error by its text
		})
	}
}

// renewing is a release of flow that takes a P, and restarts with next after each signal.
func renewing[P any](next P) workflow.Part {
	renew := workflow.Workflow[P, int]{Service: flow.Service, Name: flow.Name}
	return renew.By(func(w *workflow.Run, _ P) (int, error) {
		_ = number.Next(w).Err()
		return renew.Restart(next)
	})
}

func TestFieldThatRestartHasCarriedIsNoRenamedOne(t *testing.T) {
	testenv.Long(t)
	type (
		first   struct{ Month, Coupon int }
		removed struct{ Month int }
		added   struct{ Month, Seats int }
		renamed struct{ Month, Places int }
	)
	tell(t, 1, readsOne, func(t *testing.T, s story) {
		s.deploy(s.Nodes(), renewing(first{}))
		renew := workflow.Workflow[first, int]{Service: flow.Service, Name: flow.Name}
		must(t, renew.Start(t.Context(), s.Node(0), "a", first{1, 5}))
		for _, release := range []workflow.Part{renewing(removed{2}), renewing(added{3, 7})} {
			s.deploy(s.Nodes(), release)
			s.signal("a", 1)
			s.awaitState("a", workflow.Running, "")
		}
		s.deploy(s.Nodes(), renewing(renamed{}))
		s.signal("a", 1)
		s.awaitState("a", workflow.Held, "Places")
	})
}
