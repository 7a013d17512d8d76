package stream

import (
	"bytes"
	"errors"
	"iter"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

// A key alone is no safe position. After a purge, a restore or lost writes, a counter hands out the same keys again, and
// a subscriber would skip the new entries up to its position. So it also remembers the birth of its last entry, as Seen.
// The position is gone once the last entry up to it was born later than that. Edits and deletions change no birth.

// Capability says that all members keep the birth of an entry when they overwrite it.
const Capability = "stream-checks"

// Unseen is the Seen of a subscriber that wants its position checked, and knows only its key.
const Unseen = "0"

// ErrGone ends a subscription.
var ErrGone error = wire.Errorf(wire.PositionGone,
	"the stream has new entries before this position, as after a purge, a restore or lost writes: follow it again from its start")

// IsGone reports whether err is an ErrGone, which may have come from another node.
func IsGone(err error) bool { return errors.Is(err, &wire.Error{Code: wire.PositionGone}) }

// Sources finds the maps behind a stream: those that its handler scans from the key From on, perhaps after a prefix.
type Sources struct {
	From  string
	found []source
}

type source struct {
	txstate.Map
	prefix string
}

// maxSources bounds the work for a handler that scans further maps for each entry.
const maxSources = 8

// Scanned notes an ascending scan of the handler.
func (s *Sources) Scanned(m txstate.Map, from []byte) {
	if prefix, ok := strings.CutSuffix(string(from), s.From); ok && len(s.found) < maxSources {
		s.found = append(s.found, source{m, prefix})
	}
}

// birthsAt asks the map that has had the key longest, or else the first. A handler may join further maps, which get the
// same key later.
func (s *Sources) birthsAt(key string) (oldest txstate.Births, _ error) {
	for i, m := range s.found {
		births, err := m.BirthsAt(m.prefix, key)
		if err != nil {
			return births, err
		}
		isOlder := births.Exists && (!oldest.Exists || births.Own < oldest.Own)
		if i == 0 || isOlder {
			oldest = births
		}
	}
	return oldest, nil
}

// Check fails if the position at a key is gone. Otherwise it returns seen, or what replaces Unseen.
func (s *Sources) Check(key, seen string) (string, error) {
	born, err := strconv.ParseUint(seen, 10, 64)
	if err != nil {
		return "", wire.Errorf(wire.BadRequest, "seen is %.40q: pass it as the last reply had it, or %q", seen, Unseen)
	}
	if key == "" {
		return seen, nil
	}
	births, err := s.birthsAt(key)
	if born == 0 {
		born = births.Own
	}
	if born != 0 && births.Last > born {
		return "", ErrGone
	}
	return strconv.FormatUint(born, 10), err
}

// SeenAt returns the Seen of a subscriber that gets the entry of a key now.
func (s *Sources) SeenAt(key string) (string, error) {
	births, err := s.birthsAt(key)
	if !births.Exists {
		return Unseen, err
	}
	return strconv.FormatUint(births.Own, 10), err
}

// SeenIn returns the Seen with which a reply ends, or "". It does not decode the reply, which thousands may share.
func SeenIn(reply []byte) string {
	rest, closed := bytes.CutSuffix(reply, []byte(`"}]`))
	before := bytes.TrimRight(rest, "0123456789")
	if !closed || !bytes.HasSuffix(before, []byte(`,"seen":"`)) {
		return ""
	}
	return string(rest[len(before):])
}

// Replies yields what follow does for a position, which it has checked. A leader of an older release refuses Seen, and is
// then followed without it. For that, follow must send its arguments so that they are read strictly.
func Replies(at Position, follow func(Position) iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	if at.Seen == "" {
		at.Seen = Unseen
	}
	return func(yield func([]byte, error) bool) {
		refused := false
		for reply, err := range follow(at) {
			refused = errors.Is(err, &wire.Error{Code: wire.BadRequest}) || errors.Is(err, &wire.Error{Code: wire.NotSupported})
			if refused {
				break
			}
			if !yield(reply, err) || IsGone(err) {
				return
			}
		}
		if refused {
			follow(Position{After: at.After})(yield)
		}
	}
}
