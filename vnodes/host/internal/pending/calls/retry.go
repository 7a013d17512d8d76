package calls

import (
	"cmp"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

const (
	maxTries = 10 // with pauses that double from a second, in under ten minutes
	maxError = 1 << 10

	// LackingTime is how long a call waits for a method or service that this version of the program lacks.
	LackingTime = time.Hour
	// LackingPause is the time between the tries that do not count.
	LackingPause = 10 * time.Second
)

// Retry puts a call that has failed back into its lane, for a later time, or parks it. A question is answered instead
// of being parked.
func (store Store) Retry(c *Call, why error) error {
	now := store.Tx.Now()
	if c.Refused(why) || c.isQuestion() && c.Final(why, now) {
		return store.Decline(c, why)
	}
	text := why.Error()
	c.KeepDue()
	if c.Tries == 0 && c.Error == "" && c.Kind != Task && c.Kind != Chore {
		c.ID = 0 // a new one dates its first failure: a timer may have been set long ago
	}
	c.Error = Shorten(text)
	c.Lane = c.Home()
	switch {
	case AwaitsUpgrade(why, cmp.Or(c.ID, hidden.Time(now)), now), c.Kind == Chore:
		c.Time = hidden.Time(now.Add(LackingPause))
	case c.Final(why, now):
		c.Lane = hidden.Parked
		c.Time = hidden.Time(now)
		c.Tries++
	default:
		c.Time = hidden.Time(now.Add(c.pause()))
		c.Tries++
	}
	return store.Put(c)
}

// pause is the time until the next try of a call that has failed. Jitter takes up to a quarter off. It follows from the
// key, so that the calls of one key which have failed together keep their order.
func (c *Call) pause() time.Duration {
	const steps = 1024
	full := time.Second << c.Tries
	return full - full/4/steps*time.Duration(xxhash.Sum64(c.Key)%steps)
}

// Final reports whether a call that has failed with err is not tried again.
func (c *Call) Final(err error, now time.Time) bool {
	return !AwaitsUpgrade(err, c.ID, now) && c.Kind != Chore && (c.Tries+1 >= maxTries || errors.Is(err, bridge.ErrPermanent))
}

// Lacks reports whether err says that this version of the program lacks a method or service.
func Lacks(err error) bool {
	return errors.Is(err, &wire.Error{Code: wire.NotSupported}) && !errors.Is(err, bridge.ErrPermanent)
}

// AwaitsUpgrade reports whether a try that has failed with err does not count: the program lacks the method or service,
// and the call's id, which is a time, is less than LackingTime ago.
func AwaitsUpgrade(err error, id uint64, now time.Time) bool {
	return Lacks(err) && id > hidden.Time(now.Add(-LackingTime))
}

// ShowError notes in a call that keeps its place why it has not run.
func (store Store) ShowError(key []byte, tries int, text string) error {
	c, there, err := store.Take(key)
	if !there {
		return err
	}
	c.Tries = min(tries, math.MaxUint8)
	c.Error = Shorten(text)
	return store.Put(&c)
}

// Shows reports whether c has that error.
func (c *Call) Shows(text string) bool { return c.Error == Shorten(text) }

// Shorten returns the text of an error as a call stores it.
func Shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxError)], "") }
