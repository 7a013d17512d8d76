package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// post is the workload of timers and messages. One command sends a message and sets a timer.
type post struct {
	*trial
	messages, timers ledger
}

const (
	postBook book = "postbox"

	// postBound covers a failover, and the pause after a delivery that has met it.
	postBound = 15 * time.Second
)

type (
	mailing struct {
		Message, Timer int
		To             string
		After          time.Duration
	}
	letter struct {
		Number int
		From   string
		Serial int // among all letters of that sender
	}
	reminder struct {
		Number int
		Due    time.Time
	}
)

var (
	mail    = typed.Command[mailing, none]{Service: string(postBook), Name: "mail"}
	receive = typed.Command[letter, none]{Service: string(postBook), Name: "receive", Internal: true}
	remind  = typed.Command[reminder, none]{Service: string(postBook), Name: "remind", Internal: true}
	serials = typed.Map[int]{Name: "serials"}
)

func newPost(tr *trial) workload {
	tr.program.Targets = append(tr.program.Targets, string(postBook))
	return &post{trial: tr, messages: ledger{what: "message"}, timers: ledger{what: "timer"}}
}

func (*post) services(disturbance.Release, *testcluster.Process) []ringcore.Service {
	methods := append(postBook.methods(), mail.By(onMail), receive.By(onReceive), remind.By(onRemind))
	return []ringcore.Service{typed.Service(string(postBook), methods...)}
}

func onMail(tx *ringcore.Tx, m mailing) (none, error) {
	serial, _, err := serials.Get(tx, "last")
	if err != nil {
		return none{}, err
	}
	serial++
	due := tx.Now().Add(m.After)
	return none{}, errors.Join(
		serials.Put(tx, "last", serial),
		receive.Send(tx, m.To, letter{m.Message, string(tx.Key()), serial}),
		remind.At(tx, fmt.Sprint(m.Timer), due, reminder{m.Timer, due}),
	)
}

func onReceive(tx *ringcore.Tx, l letter) (none, error) {
	e := newEntry("message", l.Number)
	e.Detail = fmt.Sprintf("%s to %s: %d", l.From, tx.Key(), l.Serial)
	return none{}, enter(tx, e)
}

func onRemind(tx *ringcore.Tx, r reminder) (none, error) {
	e := newEntry("timer", r.Number)
	if tx.Now().Before(r.Due) {
		e.Detail = fmt.Sprint(r.Due.Sub(tx.Now()), " early")
	}
	return none{}, enter(tx, e)
}

func (p *post) start() {
	p.every(700*time.Millisecond, func() {
		m := mailing{To: p.key(), After: testcluster.Between(p.rand, 100*time.Millisecond, 10*time.Second)}
		p.messages.place(0, func(message int) (err error) {
			p.timers.place(m.After, func(timer int) error {
				m.Message, m.Timer = message, timer
				err = p.call(func(ctx context.Context, on *node.Node) error {
					_, err := mail.Do(ctx, on, p.key(), m)
					return err
				})
				return err
			})
			return err
		})
	})
}

func (p *post) judge() []complaint {
	var cs complaints
	entries, ok := p.read(postBook, &cs, &p.messages, &p.timers)
	if !ok {
		return cs.list()
	}
	s := p.standards(string(postBook), postBound, always(p.mayStop()))
	p.messages.judge(s, &cs)
	p.timers.judge(s, &cs)
	judgeOrder(entries, &cs)
	if i := slices.IndexFunc(entries, func(e entry) bool { return e.What == "timer" && e.Detail != "" }); i >= 0 {
		cs.add(isWrong, "timer %d has run %s", entries[i].Number, entries[i].Detail)
	}
	return cs.list()
}

// judgeOrder checks that the messages from one key to another have arrived in the order in which they were sent.
func judgeOrder(entries []entry, cs *complaints) {
	last := make(map[string]int)
	for _, e := range entries {
		if e.What != "message" {
			continue
		}
		way, text, _ := strings.Cut(e.Detail, ": ")
		serial, _ := strconv.Atoi(text) // onReceive has written it
		if serial < last[way] {
			cs.add(isWrong, "from %s, message %d has come after message %d", way, serial, last[way])
		}
		last[way] = serial
	}
}
