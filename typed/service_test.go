package typed_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

var (
	label   = typed.Command[string, bool]{Service: "shop", Name: "label"}
	byLabel = typed.Index[string]{Service: "shop", Name: "by-label"}

	onLabel = typed.Update(func(_ *ringcore.Tx, state *string, text string) (bool, error) {
		*state = text
		return true, nil
	})
)

func labelTerms(text string) []typed.Term { return []typed.Term{{Text: "all", Order: text}} }

func shop(methods ...typed.Method) ringcore.Service {
	return typed.Service("shop", append(methods, label.By(onLabel))...)
}

func methodsOf(s ringcore.Service) typed.Methods { return s.New(0).(typed.Methods) }

func TestServiceRefusesPartsThatDoNotFit(t *testing.T) {
	task := func(then typed.Taker[string], otherwise typed.Taker[typed.Failure]) typed.Method {
		declared := typed.Task[int, string]{Service: "shop", Name: "print", Then: then, Else: otherwise}
		return declared.By(func(context.Context, typed.Run, int) (string, error) { return "", nil })
	}
	for want, part := range map[string]typed.Method{
		`"label" of service "bank"`:  task(typed.Command[string, bool]{Service: "bank", Name: "label"}, nil),
		`"done" of service "shop"`:   task(typed.Command[string, bool]{Service: "shop", Name: "done"}, nil),
		`"failed" of service "shop"`: task(label, typed.Command[typed.Failure, bool]{Service: "shop", Name: "failed"}),
		`bucket "eu"`:                typed.Index[string]{Service: "shop", Name: "by-label", Bucket: "eu"}.By(labelTerms),
	} {
		if err := methodsOf(shop(part)).CheckMethods(); err == nil || !hasAll(err.Error(), want) {
			t.Errorf("got %v, want a refusal that names %s", err, want)
		}
	}
	if err := methodsOf(shop(task(label, nil), byLabel.By(labelTerms))).CheckMethods(); err != nil {
		t.Error(err)
	}
}

func TestIndexInASandboxIsEmpty(t *testing.T) {
	box := ringcoretest.NewSandbox(t, with(shop(byLabel.By(labelTerms))))
	must(label.Do(t.Context(), box, "k", "red"))
	if page, err := byLabel.Page(t.Context(), box, "all", typed.Paging{}); err != nil || len(page.Items) > 0 {
		t.Errorf("got %v, %v", page, err)
	}
}

func TestInnerUpdateThatRefusesKeepsPointersIntoTheState(t *testing.T) {
	add := typed.Command[string, string]{Service: "shop", Name: "add"}
	refuse := typed.Update(func(*ringcore.Tx, *[]string, bool) (bool, error) { return false, errors.New("refused") })
	onAdd := func(tx *ringcore.Tx, items *[]string, item string) (string, error) {
		*items = append(*items, item)
		first := &(*items)[0]
		if _, err := refuse(tx, true); err != nil {
			*first = err.Error()
		}
		return strings.Join(*items, " "), nil
	}
	box := ringcoretest.NewSandbox(t, with(typed.Service("shop", add.By(typed.Update(onAdd)))))
	if got := must(add.Do(t.Context(), box, "k", "new")); got != "refused" {
		t.Errorf("the items are %q", got)
	}
}
