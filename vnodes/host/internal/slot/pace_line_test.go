package slot

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
)

func TestSendersTakeTurnsInTheLine(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l := deliveryLine{wake: func() bool { return true }}
		sender := func(n uint64) messages.Source { return messages.Source{byte(n)} }
		var ran, skipped numbers
		handle := func(r *wire.Request) {
			if l.overdue {
				skipped.add(r)
				return
			}
			ran.add(r)
			l.charge(sender(r.Gen), 2*shortTurn)
		}
		l.charge(sender(0), 2*shortTurn)
		for n := range uint64(4) {
			l.add(numbered(n), sender(n))
		}
		l.resume(handle)
		ran.expect(t, 1)
		skipped.expect(t)

		time.Sleep(lineTime + 1)
		l.resume(handle)
		ran.expect(t, 2)
		skipped.expect(t, 0, 3)
	})
}
