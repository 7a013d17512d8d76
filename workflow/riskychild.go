package workflow

import (
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/recovery"
)

// A run that starts afresh repeats its children. Only a child knows whether that is safe, and it may be gone by then, or
// the run may choose another key for it. So each child tells its parent when it ends, and a retry of many runs decides
// from the parent's journal. A child that is still kept is asked again, since somebody may have acted on it meanwhile.

// riskySuffix follows the tag in an answer by which a child says that it is not safe to repeat: just before its result,
// or after its failure. Older releases find no step with such a tag, and drop the answer.
const riskySuffix = ".risky"

// riskOfReplacing returns why it is unsafe to replace this child by the start o, which outdates it; "" if it is safe.
func (rt retrier) riskOfReplacing(o record.Origin) string {
	if !o.Bulk && !recovery.Of(rt.turn.load()).HasOpenSteps() {
		return ""
	}
	return recovery.Of(rt.turn.load()).RiskOfRepeating()
}

// endOverride has the children asked again that the run has yet to repeat, although it was started afresh by its key.
func (rt retrier) endOverride() {
	if o := rt.Store.LoadOrigin(); o.Afresh != 0 && !o.Bulk {
		o.Bulk = true
		rt.Store.SetOrigin(o)
		rt.Store.BytesWritten += len(o.Args) + len(o.Latest)
	}
}

func (rt retrier) tellOfRisk(p record.Parent) {
	p.Tag += riskySuffix
	event.AnswerStep(rt.Tx, &p, nil, nil)
}

// warnFormerParents tells the former parents of a failed child that somebody retries, cancels or frees it. The outcome that
// it has reported to them no longer holds.
func (rt retrier) warnFormerParents() {
	for _, p := range rt.Header.FormerParents {
		if rt.Tx.CheckSend(p.Service) == nil {
			rt.tellOfRisk(p)
		}
		if rt.Header.Exhausted && rt.Store.LoadOrigin().Parent != record.Derive(p.Service, p.Key) {
			rt.Header.NoteOtherParent()
		}
	}
	rt.Header.ForgetFormerParents()
}

// noteRiskyChild is the parent's turn for an answer with riskySuffix.
func (rt retrier) noteRiskyChild(at record.Place) error {
	if at.Run != rt.Header.ID {
		if !rt.Header.State.Ended() && recovery.Of(rt.turn.load()).DoubtOfMissedChild() != "" {
			rt.Store.Notice(record.DoubtfulRun, "earlier child", "has started afresh, and a child of its earlier start was then retried, cancelled or freed. "+
				"If that is no longer kept when the run reaches it, it runs again")
		}
		return rt.Tx.Err()
	}
	rt.Tx.UseReserve()
	rt.Header.Course.NoteRiskyChild()
	rt.warnFormerParents()
	return rt.Store.Save()
}
