package archive

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Round describes one reading of a cluster's changes.
type Round struct {
	Cluster  string          `json:"cluster"`
	Begun    time.Time       `json:"begun"`              // all that was acknowledged before is in the log
	Fixed    time.Time       `json:"fixed"`              // nothing that was written after is in it
	End      bool            `json:"end,omitempty"`      // the cluster was demoted: no records follow before a takeover
	Meta     json.RawMessage `json:"meta,omitempty"`     // what a reader needs beside records; a change of it is stored
	Position json.RawMessage `json:"position,omitempty"` // what the cluster needs to continue from here
	Records  int64           `json:"records,omitempty"`
	Bytes    int64           `json:"bytes,omitempty"` // of keys and values

	Stamped   time.Time     `json:"-"` // the time of stamps at Fixed, if that is later; see storedHead
	RoundTrip time.Duration `json:"-"` // the longest between the nodes; 0 if they do not say
}

// Head begins a segment.
type Head struct {
	Archive  string `json:"archive"`
	Number   uint64 `json:"number"` // from 1
	ID       string `json:"id"`
	Previous string `json:"previous,omitempty"` // the ID of the segment before
	Round
	Pace
	Readers
	Start    bool   `json:"start,omitempty"`    // changes before this segment are missing from the log
	Takeover bool   `json:"takeover,omitempty"` // it has no records, and gives the archive to Cluster
	Closed   bool   `json:"closed,omitempty"`   // of a takeover: Cluster has other records than the archive, and does not continue it
	Since    uint64 `json:"since"`              // the newest segment with Start
	Changed  uint64 `json:"changed,omitempty"`  // the newest segment with records
	MetaIn   uint64 `json:"meta_in,omitempty"`  // the newest segment whose Meta differs from that of the one before
	Base     *Base  `json:"base,omitempty"`     // the newest base since the start

	Users   json.RawMessage `json:"users,omitempty"`    // only if they have changed, or the segment is the first with its base
	UsersIn uint64          `json:"users_in,omitempty"` // the segment that has the present users; 0 if they are not archived

	Era     uint64 `json:"era,omitempty"` // the newest segment whose time has gone back
	Clamped bool   `json:"-"`             // an archiver of the first releases has stored a later time instead, so Fixed is an estimate
}

// successor returns the head that follows last. If that is nil, it is the first.
func (a *Archive) successor(last *Head, r Round) *Head {
	h := &Head{Archive: a.ID, Number: 1, ID: rand.Text(), Round: r, Start: true, Since: 1}
	if last != nil {
		h.Number = last.Number + 1
		h.Previous = last.ID
		h.Start = false
		h.Since = last.Since
		h.Changed = last.Changed
		h.Base = last.Base
		h.UsersIn = last.UsersIn
		h.MetaIn = last.MetaIn
		if !bytes.Equal(h.Meta, last.Meta) {
			h.MetaIn = h.Number
		}
		h.placeAfter(last)
	}
	return h
}

const maxEveryMS = 24 * 60 * 60 * 1000

// check says what is wrong with a head that was read. Its fields become paths, loop bounds and messages.
func (h *Head) check() error {
	switch b := h.Base; {
	case h.Since < 1 || h.Since > h.Number:
		return errors.New("its start is out of range")
	case h.Steady > h.Number || h.Era > h.Number || h.Changed > h.Number || h.KeysSince > h.Number || h.EveryMS < 0 || h.EveryMS > maxEveryMS:
		return errors.New("a segment that it names, or its pace, is out of range")
	case h.Keys != "" && !rosterName.MatchString(h.Keys):
		return errors.New("the name of its keys is invalid")
	case h.MetaIn > h.Number:
		return errors.New("its last change is out of range")
	case b != nil && (baseBegun(b.Name+"/") != b.After || b.Parts < 0 || b.After < h.Since || b.Ready <= b.After || b.Ready > h.Number):
		return errors.New("its base is invalid")
	}
	return wire.CheckText(h.Archive + h.Cluster)
}

// segmentName is relative to the log. A directory holds a thousand segments, so that it is listed quickly.
func segmentName(n uint64) string { return fmt.Sprintf("%09d/%012d.seg", n/1000, n) }

// segmentNumber undoes segmentName. It returns 0 for other names.
func segmentNumber(name string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimSuffix(path.Base(name), ".seg"), 10, 63)
	if name != segmentName(n) {
		return 0
	}
	return n
}
