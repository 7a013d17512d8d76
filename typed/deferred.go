package typed

import (
	"reflect"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/vnodes"
)

// Send sends a message: if the current command commits, c then runs on key exactly once. Messages from one key to
// another run in the order in which they were sent. c may belong to any exact (strongly consistent) service. Its
// reply is discarded; use [Command.Ask] to receive it.
//
// If c fails, it is rolled back and retried, for ten tries in about eight minutes, and later messages do not wait for
// it, so they may run first. After the last try, or at once after a [Permanent] error, the message is parked
// (dead-lettered) until an operator retries or drops it.
func (c Command[A, R]) Send(tx *ringcore.Tx, key string, args A) error {
	body, err := c.untyped().withOnce(encodeIn(tx, c.Codec, c.Name, args))
	if err != nil {
		return err
	}
	tx.Send(c.Service, c.Bucket, []byte(key), body)
	return tx.Err()
}

// At sets a durable timer: if the current command commits, c runs on the same key, exactly once and not before when. If
// the key already has a timer with this name, the new timer replaces it. tx.Cancel(name) deletes the timer. If c fails,
// it is retried and finally parked (dead-lettered), as [Command.Send] describes.
func (c Command[A, R]) At(tx *ringcore.Tx, name string, when time.Time, args A) error {
	body, err := c.untyped().withOnce(own(tx, c.Service, c.Codec, c.Name, args))
	if err != nil {
		return err
	}
	tx.At(name, when, body)
	return tx.Err()
}

// own is encodeIn for a method that must belong to the service of tx.
func own[A any](tx *ringcore.Tx, service string, c Codec, name string, args A) ([]byte, error) {
	if service != tx.Service() {
		return nil, Permanent(ringcore.Errorf(ringcore.CodeBadRequest,
			"%s belongs to service %q, and timers and tasks are those of the running command's, %q: use Send", name, service, tx.Service()))
	}
	return encodeIn(tx, c, name, args)
}

// Permanent marks an error as not worth retrying. Return it from a task, or from a command that a timer or a
// message runs. Permanent(nil) is nil.
func Permanent(err error) error { return vnodes.Permanent(err) }

// Taker is the type of a callback: any [Command] whose arguments have type A, whatever the type of its reply.
type Taker[A any] interface {
	take(service string, args A) ([]byte, error)
	takeAnswers(service, tag string) ([]byte, error)
	fullName() commandName
}

type commandName struct{ service, name string }

func (c Command[A, R]) fullName() commandName { return commandName{c.Service, c.Name} }

func (c Command[A, R]) take(service string, args A) ([]byte, error) {
	return c.untyped().take(service, reflect.TypeFor[A](), args)
}

func (c *untypedCommand) take(service string, declared reflect.Type, args any) ([]byte, error) {
	if c.Service != service {
		return nil, ringcore.Errorf(ringcore.CodeBadRequest, "%s belongs to service %q, and must belong to that of its task, %q", c.Name, c.Service, service)
	}
	return c.withOnce(encodeDeferred(nil, storingOfArguments(declared, c.Codec, args), c.Name, args))
}
