package statebucket

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

// WarningKind is the kind of the warning about a second bucket.
const WarningKind = "second_bucket"

// Advice ends the messages about a second bucket.
const Advice = "a service keeps its state in one bucket, so give all calls the same Bucket, and put a tenant's name into the key"

// Use is a bucket's use of a service's state.
type Use struct {
	Bucket ID        `json:"bucket"`
	Name   string    `json:"name,omitempty"`  // empty if only a mark is known
	Keeps  bool      `json:"keeps,omitempty"` // it has state; otherwise it has only looked for some
	Since  time.Time `json:"since"`
}

// lookLife is how long a use without state counts. A warning lasts as long.
const lookLife = 24 * time.Hour

func (u *Use) current() bool { return u != nil && (u.Keeps || time.Since(u.Since) < lookLife) }

// Conflicts reports whether two uses, of which either may be nil, call for a warning.
func (u *Use) Conflicts(other *Use) bool {
	return u.current() && other.current() && u.Bucket != other.Bucket && (u.Keeps || other.Keeps)
}

// Warning is the text about two uses that conflict.
func (u *Use) Warning(other *Use) string {
	return fmt.Sprintf("its state is used through %v and through %v, and calls can fail where both have the same key: %s", u, other, Advice)
}

// String names the bucket.
func (u *Use) String() string {
	switch {
	case u.Bucket == Default:
		return "the default bucket"
	case u.Name == "":
		return "a named bucket"
	}
	return fmt.Sprintf("the bucket %.100q", u.Name)
}

// Usage remembers the first bucket that a node has seen keep a service's state, or else the last that has looked for
// some. It is safe for concurrent use.
type Usage struct{ known atomic.Pointer[Use] }

// Known returns that use, which must not be changed; nil if there is none.
func (all *Usage) Known() *Use { return all.known.Load() }

// HasKeeper reports whether a bucket with state is known.
func (all *Usage) HasKeeper() bool {
	known := all.Known()
	return known != nil && known.Keeps
}

// Note takes a use, and returns the warning that it calls for, or "".
func (all *Usage) Note(bucket ID, name string, keeps bool) (warning string) {
	for {
		known := all.Known()
		sameBucket := known.current() && known.Bucket == bucket
		if sameBucket && (known.Keeps || !keeps) {
			return ""
		}
		use := &Use{Bucket: bucket, Name: strings.Clone(name), Keeps: keeps, Since: time.Now()}
		if known.Conflicts(use) {
			warning = known.Warning(use)
		}
		if known != nil && known.Keeps {
			return warning
		}
		noted := all.known.CompareAndSwap(known, use)
		if noted {
			return warning
		}
	}
}
