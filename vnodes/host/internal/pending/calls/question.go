package calls

import (
	"encoding/json"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// A question is a message, and so ends exactly once: it runs, fails for good, or is deleted. The log entry that ends it
// also sends its answer, which is a message too. So there is exactly one.

// Question returns who has asked c, and its command. For any other call it returns c.Body and false.
func (c *Call) Question() (from header.Asker, cmd []byte, ok bool) {
	if c.Kind != Message {
		return header.Asker{}, c.Body, false
	}
	h, cmd := header.Parse(c.Body, header.Question)
	return h.Asker, cmd, h.Has(header.Question)
}

func (c *Call) isQuestion() bool {
	_, _, ok := c.Question()
	return ok
}

// Refused reports whether c is a question, and err the decision of its command, which is not asked again.
func (c *Call) Refused(err error) bool { return c.isQuestion() && question.IsRefusal(err) }

// Answer sends the reply of the owner's command to who has asked. After an error the command must be undone.
func (store Store) Answer(o hidden.Owner, to header.Asker, reply []byte) error {
	answer := question.Succeeded(to.Head, reply)
	if len(answer) > MaxBody {
		return vnodes.Permanent(wire.Errorf(wire.TooLarge,
			"the command is undone, since its answer has %d bytes, and at most %d can be sent: reply with less", len(answer), MaxBody))
	}
	if !json.Valid(reply) {
		return vnodes.Permanent(wire.Errorf(wire.ServiceError, "the command is undone, since its reply is not JSON: ask only commands of package typed"))
	}
	return store.sendAnswer(o, to, answer)
}

// Decline answers c with an error, if it is a question. c must not have run, and its record must be gone.
func (store Store) Decline(c *Call, why error) error {
	to, _, asked := c.Question()
	if _, _, cmd, unsent := c.Unsent(); unsent {
		h, _ := header.Parse(cmd, header.Question)
		to, asked = h.Asker, h.Has(header.Question)
	}
	if !asked {
		return nil
	}
	if errors.Is(why, service.ErrPanicked) { // it gets the code that a caller would see
		why = wire.Errorf(wire.Internal, "%v", why)
	}
	store.Trace = c.Trace
	store.Chain = c.NextChain()
	return store.sendAnswer(c.Owner, to, question.Failed(to.Head, why))
}

func (store Store) sendAnswer(from hidden.Owner, to header.Asker, answer []byte) error {
	store.Limit = Unlimited // it takes the place of its question
	return store.Send(from, to.Service, hidden.Owner{Bucket: string(to.Bucket), Key: to.Key}, answer)
}
