package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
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
