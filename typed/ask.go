package typed

import (
	"reflect"
	"unicode/utf8"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
)

const maxTag = 1 << 10

// Ask sends the command c to key as a message, like [Command.Send], and also delivers the outcome to a callback. The
// parameter answered is that callback: a command that runs exactly once on the sender's key, tx.Key(), with the reply
// or the error of c. If the callback receives an error, c has had no effect. Ask does not block, so two keys can ask
// each other without a deadlock.
//
//	err := withdraw.Ask(tx, "ann", 500, withdrawn, "order-7")
//
// If c returns a business error (an error from [NewError] with a status below 500) or a [Permanent] error, c is not
// retried, and the callback receives that error at once. After any other error, c is retried. If all ten tries fail,
// the callback receives the last error.
//
// The callback must belong to the sender's service. Declare it Internal, so that outside callers cannot run it. Its
// Codec must be nil or an [AnswerCodec]. tag is text of at most 1 KiB, which is returned in the [Answer] to identify
// the request.
func (c Command[A, R]) Ask(tx *ringcore.Tx, key string, args A, answered Taker[Answer[R]], tag string) error {
	head, err := answerHead(tx, answered, tag)
	if err != nil {
		return err
	}
	cmd, err := c.untyped().withOnce(encodeIn(tx, c.Codec, c.Name, args))
	if err != nil {
		return err
	}
	if tx.Capability(question.Capability) == 0 {
		return ringcore.Errorf(wire.NotSupported,
			"Ask needs the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", question.Capability)
	}
	from := header.Asker{Service: wire.ServiceID(tx.Service()), Bucket: []byte(tx.Bucket()), Key: tx.Key(), Head: head}
	tx.Send(c.Service, c.Bucket, []byte(key), header.Header{Marks: header.Question, Asker: from}.Wrap(cmd))
	return tx.Err()
}

// answerHead returns how the command begins that brings an answer to the key of tx; see package question.
func answerHead[A any](tx *ringcore.Tx, answered Taker[A], tag string) ([]byte, error) {
	switch {
	case answered == nil:
		return nil, badQuestion("Ask has no command to take the answer: pass one, or use Send or Start")
	case len(tx.Key()) == 0:
		return nil, badQuestion("Ask is used in a call without a key, where no answer can arrive: use it in a command of a key")
	case len(tag) > maxTag || !utf8.ValidString(tag):
		return nil, badQuestion("the tag %.40q is not UTF-8 of at most %d bytes: keep the data in the key's state, and pass its name", tag, maxTag)
	}
	return answered.takeAnswers(tx.Service(), tag)
}

// takeAnswers returns the head of an answer, if c can take the answers to the questions of a service.
func (c Command[A, R]) takeAnswers(service, tag string) ([]byte, error) {
	return c.untyped().takeAnswers(service, tag)
}

func (c *untypedCommand) takeAnswers(service, tag string) ([]byte, error) {
	if c.Service != service {
		return nil, badQuestion("%s belongs to service %q, and an answer goes to the key that asks: pass a command of service %q", c.Name, c.Service, service)
	}
	method, err := c.withOnce(withName(c.Name, nil), nil)
	if err != nil {
		return nil, err
	}
	return headOfAnswer(c.Codec, c.Name, method, tag)
}

func headOfAnswer(c Codec, name string, method []byte, tag string) ([]byte, error) {
	switch or(c).(type) {
	case JSON:
		return question.Head(method, tag), nil
	case answerCodec:
		return question.WithAnyCodec(question.Head(method, tag)), nil
	}
	return nil, badQuestion("%s has a Codec, and an answer travels as JSON: declare it without one, or with typed.AnswerCodec", name)
}

func badQuestion(format string, args ...any) error {
	return Permanent(ringcore.Errorf(ringcore.CodeBadRequest, format, args...))
}

// encodeAsked encodes the reply of a command that was asked. It goes without what may be a cache, unless the asker has
// an AnswerCodec, as a workflow has: that gets the whole value, or learns what is missing.
func encodeAsked(tx *ringcore.Tx, values storing, reply any) ([]byte, error) {
	whole, lost := encodeReplacing(tx, values, reply, nil)
	if lost == nil {
		return whole, nil
	}
	remains, err := values.outcome(tx, reply)
	switch {
	case err != nil, !tx.Memo().AnyCodec:
		return remains, err
	case values.codec == nil:
		return wrapDamaged(values.shape.Type(), reply, lost)
	}
	return nil, lost
}

// replyAsJSON converts a reply from the codec of the command f, for an answer.
func (f *Method) replyAsJSON(tx *ringcore.Tx, reply []byte) ([]byte, error) {
	if f.takes.isJSON {
		return reply, nil
	}
	sent := reflect.New(f.endpoint().Reply)
	var value []byte
	err := f.takes.codec.Unmarshal(reply, sent.Interface())
	if err == nil {
		value, err = encodeAs(sent.Type().Elem(), nil, sent.Elem().Interface())
		if tx.Memo().AnyCodec && !readsBackAs(value, sent.Interface()) {
			return wrapEncoded(reply), nil
		}
	}
	if err != nil {
		return nil, Permanent(ringcore.Errorf(wire.ServiceError, "%s is undone, since its reply cannot travel as JSON in an answer (see typed.AnswerCodec): %v", f.name, err))
	}
	return value, nil
}

// readsBackAs reports whether the JSON of an answer decodes to what sent points to.
func readsBackAs(value []byte, sent any) bool {
	received := reflect.New(reflect.TypeOf(sent).Elem()).Interface()
	err := JSON{}.Unmarshal(value, received)
	return err == nil && reflect.DeepEqual(sent, received)
}
