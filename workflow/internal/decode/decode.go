package decode

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// maxUnreadFields is where typed.Decode ends its list.
const maxUnreadFields = 8

// Value reads a stored value, and lists its fields that T lacks. It fails if one of those may have been renamed, since
// the code would then take zero for its value. The run has done without the obsolete fields before, so they do not count.
func Value[T any](codec typed.Codec, stored []byte, obsolete ...string) (v T, unread []string, err error) {
	v, unread, err = typed.Decode[T](codec, stored)
	if err != nil {
		return v, nil, fmt.Errorf("the stored value is no %T: %w", v, err)
	}
	inUse := func(field string) bool { return !slices.Contains(obsolete, field) }
	if len(unread) < maxUnreadFields && !slices.ContainsFunc(unread, inUse) {
		return v, unread, nil
	}
	if field := unfilledField(v, stored); field != "" {
		err = fmt.Errorf("the stored value has %s, which a %T lacks, and nothing for its field %s: keep the old field, or its name in a json tag",
			strings.Join(unread, ", "), v, field)
	}
	return v, unread, err
}

// WarnOfMisread warns if the stored value of what may mean something else as a T. unread is from decode.
func WarnOfMisread[T any](tx *ringcore.Tx, workflow string, what any, unread []string) {
	if name := typed.VersionedIn[T](); name != "" {
		text := fmt.Sprintf("a run of %s does not upgrade the %s in %v, which is stored without a version: "+
			"use a type without StoredAs there, and add a field when a meaning changes", workflow, name, what)
		tx.Warn(ringcore.Warning{Kind: record.DoubtfulType, Subject: workflow + " " + name, Text: text})
	}
	for _, field := range unread {
		text := fmt.Sprintf("a run of %s does not read %s, which is stored in %v: unless that field is obsolete, run a release that has it", workflow, field, what)
		tx.Warn(ringcore.Warning{Kind: record.FieldUnread, Subject: workflow + " " + field, Text: text})
	}
}

// Inspector is inspect for one type.
type Inspector func(tx *ringcore.Tx, workflow string, what any, codec typed.Codec, stored []byte)

// Inspect warns if the stored value of what is no whole T. That is no error, since the run may never need the value.
func Inspect[T any](tx *ringcore.Tx, workflow string, what any, codec typed.Codec, stored []byte) {
	_, unread, err := Value[T](codec, stored)
	WarnOfMisread[T](tx, workflow, what, unread)
	if err != nil {
		text := fmt.Sprintf("a run of %s will be held if it reads %v: %v", workflow, what, err)
		tx.Warn(ringcore.Warning{Kind: record.FieldUnread, Subject: fmt.Sprintf("%s %v", workflow, what), Text: text})
	}
}
