package typed

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/services/walk"
	"github.com/ringcore/ringcore/vnodes"
)

const migrateName = schema.MigrateMethod

// oldValue is the argument of the migration's command: the key's state, or an entry of one of its maps.
type oldValue struct {
	InMap bool   `json:"in_map,omitzero"`
	Map   string `json:"map,omitempty"`
	Entry []byte `json:"entry,omitempty"`
}

func listOldBody() []byte { return append(wire.AppendString(nil, migrateName), "{}"...) }

// migrateMethod returns the method of a kind that is named migrateName; nil if there is none.
func (m Methods) migrateMethod(kind string) *Method {
	switch kind {
	case command:
		return &Method{kind: kind, name: migrateName, builtin: true, takes: parameterOf[oldValue](nil), run: by(nil, m.rewrite)}
	case cover:
		return &Method{kind: kind, name: migrateName, takes: parameterOf[struct{}](nil), cover: m.listOld}
	}
	return nil
}

// migrates reports whether stored values of the type may be outdated.
func (s storing) migrates() bool { return s.version() > 1 || s.shape.Retires() }

// isOutdated reports whether a value is of another version, or has a retired field.
func (s storing) isOutdated(value []byte) bool {
	return !s.isCurrent(value) || s.shape.HasRetired(s.codec, value)
}

// migratedMaps returns the declarations of the maps whose entries may be outdated, by name.
func (m Methods) migratedMaps() []*Method {
	var all []*Method
	for i := range m {
		if m[i].kind == mapType && m[i].entries.migrates() {
			all = append(all, &m[i])
		}
	}
	slices.SortFunc(all, func(a, b *Method) int { return strings.Compare(a.name, b.name) })
	return all
}

// versions returns schema.Schema.Versions. Their text is hashed into a capability, and must stay.
func (m Methods) versions() []string {
	var all []string
	for _, t := range m.stateTypes() {
		if t.version() > 1 {
			all = append(all, fmt.Sprintf("state v%d", t.version()))
		}
	}
	for _, x := range m.indexers() { // it is filled anew when the versions change, also if no handler shows the state's type
		if len(all) == 0 && x.state.version() > 1 {
			all = append(all, fmt.Sprintf("state v%d", x.state.version()))
		}
	}
	for _, f := range m.migratedMaps() {
		if f.entries.version() > 1 {
			all = append(all, fmt.Sprintf("map %s v%d", f.name, f.entries.version()))
		}
	}
	return all
}

// retired returns schema.Schema.Retired. Its text is hashed too.
func (m Methods) retired() (all []string) {
	add := func(what string, t *storing) {
		if t.shape.Retires() {
			all = append(all, what+" without "+strings.Join(t.shape.Retired(), " and "))
		}
	}
	for _, t := range m.stateTypes() {
		add("state", t)
	}
	for _, f := range m.migratedMaps() {
		add("map "+f.name, f.entries)
	}
	return all
}

// migratedState fails unless values may be rewritten now. It returns how the state is stored; nil if none is outdated.
func (m Methods) migratedState(tx *ringcore.Tx) (*storing, error) {
	target := schema.Schema{Versions: m.versions(), Retired: m.retired()}
	needed := target.Capabilities(tx.Service())
	if len(needed) == 0 || slices.ContainsFunc(needed, func(name string) bool { return tx.Capability(name) == 0 }) {
		return nil, ringcore.Errorf(wire.NotSupported, "the members do not all store service %s in the same versions", tx.Service())
	}
	types := m.stateTypes()
	switch {
	case !slices.ContainsFunc(types, (*storing).migrates):
		return nil, nil
	case len(types) > 1:
		return nil, ringcore.Errorf(wire.Refused, "service %s keeps its state as %v and as %v, and a record does not say which it is: "+
			"use one type, or rewrite the keys with a command of your own", tx.Service(), types[0].shape.Type(), types[1].shape.Type())
	}
	return types[0], nil
}

// rewrite stores a value in the current version. It reads the value again, so it undoes no write since the listing.
func (m Methods) rewrite(tx *ringcore.Tx, old oldValue) (none struct{}, _ error) {
	state, err := m.migratedState(tx)
	if err != nil {
		return none, err
	}
	if !old.InMap && state != nil {
		if value, found := tx.Get(tx.Key()); found && state.isOutdated(value) {
			if err := state.shape.CheckType(state.codec, value); err != nil {
				return none, ringcore.Errorf(wire.ServiceError, "its state: %v", err)
			}
			tx.Put(tx.Key(), state.upgraded(tx, "its state", value))
			return none, cmp.Or(tx.Err(), m.updateIndexes(tx))
		}
	}
	for _, f := range m.migratedMaps() {
		if !old.InMap || f.name != old.Map {
			continue
		}
		entries := tx.Map(f.name)
		if value, found := entries.Get(old.Entry); found && f.entries.isOutdated(value) {
			what := fmt.Sprintf("entry %.100q of the map %q", old.Entry, f.name)
			entries.Replace(old.Entry, f.entries.upgraded(tx, what, value))
		}
	}
	return none, tx.Err()
}

// upgraded returns a value in the current version and without retired fields, or fails tx.
func (s storing) upgraded(tx *ringcore.Tx, what string, value []byte) []byte {
	value, err := s.upgradeForGood(tx, value)
	if err != nil {
		tx.Fail(ringcore.Errorf(wire.ServiceError, "%s: %v", what, err))
	}
	return value
}

// upgradeForGood is upgrade for a result that replaces the value. It warns of a possible loss, and fails for a certain
// one whatever the setting unknown-fields says: no caller needs this write.
func (s storing) upgradeForGood(tx *ringcore.Tx, value []byte) ([]byte, error) {
	v, err := s.unmarshal(value)
	if err != nil {
		return nil, err
	}
	if err := s.checkUpgrade(tx, location{}, value); err != nil {
		return nil, err
	}
	next, err := s.marshal(v)
	if err != nil {
		return nil, err
	}
	if err := s.verify(tx, location{}, v, next); err != nil {
		return nil, err
	}
	whole, report := s.shape.Keep(s.codec, next, value)
	return s.shorten(tx, whole), s.shape.WouldLose(report.Lost) // of a gob it is not certain which fields are set
}

// oldLister emits an item for each versioned value of a partition. That of a current value is deleted, and only shows
// that the scan makes progress. The keys of the items rise, which lets another replica continue:
//
//	1 | key                                          a state
//	2 | uvarint len, bucket | key | map | entry      key and map as appendOrdered writes them
type oldLister struct {
	tx   *ringcore.Tx
	emit func(ringcore.Item) error
	err  error
}

func (m Methods) listOld(tx *ringcore.Tx, _ []byte, emit func(ringcore.Item) error) error {
	state, err := m.migratedState(tx)
	if err != nil {
		return err
	}
	if !tx.Exact() {
		return errBehind
	}
	l := oldLister{tx: tx, emit: emit}
	if state != nil {
		l.states(state, m.buckets())
	}
	if maps := m.migratedMaps(); len(maps) > 0 && l.err == nil {
		l.entries(maps)
	}
	return l.err
}

// buckets returns those that the commands are declared with, and the empty one.
func (m Methods) buckets() []string {
	all := []string{""}
	for _, e := range m.Endpoints() {
		if e.Kind == vnodes.CommandEndpoint && !slices.Contains(all, e.Call.Bucket) {
			all = append(all, e.Call.Bucket)
		}
	}
	return all
}

func (l *oldLister) states(state *storing, buckets []string) {
	l.tx.Ascend(nil, func(key []byte, r ringcore.Record) bool {
		at := append([]byte{1}, key...)
		if r.Deleted() || !state.isOutdated(r.Value) {
			l.pass(at)
		} else {
			l.list(at, walk.Visit{Buckets: buckets, Key: key}, oldValue{})
		}
		return l.err == nil
	})
}

func (l *oldLister) entries(maps []*Method) {
	for bucket, key := range l.tx.MapOwners("", nil) {
		owner := appendOrdered(wire.AppendString([]byte{2}, bucket), key)
		l.pass(owner)
		for _, f := range maps {
			l.entriesOf(f, owner, bucket, key)
		}
		if l.err != nil {
			return
		}
	}
}

func (l *oldLister) entriesOf(f *Method, owner []byte, bucket string, key []byte) {
	name := appendOrdered(nil, []byte(f.name))
	for entry, value := range l.tx.Map(f.name).Of(bucket, key).Ascend(nil, nil) {
		at := slices.Concat(owner, name, entry)
		switch {
		case l.err != nil:
			return
		case !f.entries.isOutdated(value):
			l.pass(at)
		default:
			l.list(at, walk.Visit{Buckets: []string{bucket}, Key: key}, oldValue{InMap: true, Map: f.name, Entry: entry})
		}
	}
}

func (l *oldLister) pass(at []byte) { l.err = l.emit(ringcore.Item{Key: at, Deleted: true}) }

func (l *oldLister) list(at []byte, visit walk.Visit, old oldValue) {
	visit.Command, l.err = encode(nil, migrateName, old)
	if l.err == nil {
		l.err = l.emit(ringcore.Item{Key: at, Value: visit.Encode()})
	}
}

// appendOrdered appends text and an end mark, such that the results sort as the texts do, whatever follows them.
func appendOrdered(b, text []byte) []byte {
	b = append(b, bytes.ReplaceAll(text, []byte{0}, []byte{0, 1})...)
	return append(b, 0, 0)
}
