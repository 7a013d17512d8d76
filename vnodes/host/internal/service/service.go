package service

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

var namePattern = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,62}$`)

// ValidName reports whether a service may have the name.
func ValidName(name string) bool { return namePattern.MatchString(name) }

// Service is a registered Service with what its vnodes share.
type Service struct {
	vnodes.Service
	ID      uint32
	Merger  vnodes.Merger          // nil: the newest stamp wins
	judge   vnodes.Superseder      // nil: by the stamp, without a Merger; never, with one
	blind   vnodes.BlindCommander  // nil: every command reads
	Prompt  vnodes.PromptCommander // nil: no command is prompt
	Pure    bool                   // it is a vnodes.PureQuerier
	Quick   bool                   // it is Prompt and Pure, as kv is: its queries are trusted not to hang
	Hooks   bool                   // it is a vnodes.Opener, Closer or Leader
	items   vnodes.CoverMerger     // nil: of coverage items the newest wins
	Solver  vnodes.Resolver        // nil: a query is answered by one replica
	Expirer vnodes.Expirer         // nil: no record goes out of date
	Spanner vnodes.Spanner         // nil: only messages span partitions
	Proto   vnodes.Vnode           // for the pure methods; never runs a command
	Plain   bool                   // all its requests are exact
	Info    wire.ServiceInfo

	Places      bool // it is a vnodes.Placer or Splitter
	Stateful    bool // see vnodes.Memo
	Invalidates bool // it is a vnodes.Invalidator

	WorksWhileLeading bool // it is a vnodes.LeadingWorker
	TakesBatches      bool // of typed.Command.DoAll: it is typed and exact, and no command needs its own admission

	InternalCommands []string // the names of those that its WhileLeading may call

	Buckets *Buckets // nil if its states are not marked with their bucket

	// Contain runs a merge outside a vnode, and fails if that hangs. It is nil unless MergeMayHang.
	Contain func(hook string, key []byte, merge func() error) error
	// Warn raises a warning outside a call. It may be nil.
	Warn func(key []byte, w vnodes.Warning)

	BuiltIn bool // see package builtin. Nothing that an operator or another release sees lists it

	Index      int // among the services of the node, from 0
	Partitions int
}

// New checks s and asks a throw-away vnode what it can do.
func New(s vnodes.Service, index, partitions int) (*Service, error) {
	switch {
	case !ValidName(s.Name):
		return nil, fmt.Errorf("service %q: a name is 1 to 63 of a-z 0-9 _ -, a letter first", s.Name)
	case s.N < 0 || s.N > ring.MaxReplicas:
		return nil, fmt.Errorf("service %s: N is %d, must be 0 to %d", s.Name, s.N, ring.MaxReplicas)
	case s.New == nil:
		return nil, fmt.Errorf("service %s: New is missing", s.Name)
	}
	svc := &Service{Service: s, ID: wire.ServiceID(s.Name), Proto: s.New(0), Index: index, Partitions: partitions}
	if typed, ok := svc.Proto.(optional.MethodChecker); ok {
		if err := typed.CheckMethods(); err != nil {
			return nil, fmt.Errorf("service %s: %w", s.Name, err)
		}
	}
	svc.BuiltIn = s.Name == builtin.Permits
	svc.Merger, _ = svc.Proto.(vnodes.Merger)
	svc.judge, _ = svc.Proto.(vnodes.Superseder)
	svc.blind, _ = svc.Proto.(vnodes.BlindCommander)
	_, svc.Pure = svc.Proto.(vnodes.PureQuerier)
	switch svc.Proto.(type) {
	case vnodes.Opener, vnodes.Closer, vnodes.Leader:
		svc.Hooks = true
	}
	switch svc.Proto.(type) {
	case vnodes.Placer, vnodes.Splitter:
		svc.Places = true
	}
	svc.Stateful = svc.Proto != nil && svc.blind == nil && hasFields(reflect.TypeOf(svc.Proto))
	svc.Prompt, _ = svc.Proto.(vnodes.PromptCommander)
	svc.Quick = svc.Prompt != nil && svc.Pure
	_, svc.Invalidates = svc.Proto.(vnodes.Invalidator)
	svc.items, _ = svc.Proto.(vnodes.CoverMerger)
	svc.Solver, _ = svc.Proto.(vnodes.Resolver)
	svc.Spanner, _ = svc.Proto.(vnodes.Spanner)
	svc.Expirer, _ = svc.Proto.(vnodes.Expirer)
	svc.Info = wire.ServiceInfo{
		Name: s.Name, Resolves: svc.Solver != nil,
		Blind: func(cmd []byte) bool { return !svc.Reads(cmd) },
	}
	_, svc.Info.NamesMethods = svc.Proto.(optional.MethodChecker)
	if svc.Spanner != nil {
		svc.Info.Ends = svc.Ends
	}
	if svc.items != nil {
		svc.Info.MergeItems = svc.mergeItems
	}
	if pruner, ok := svc.Proto.(vnodes.CoverPruner); ok {
		svc.Info.Prune = func(req []byte, p uint16) bool {
			defer func() { _ = recover() }() // the partition is asked then
			return pruner.Prune(req, ring.Partition(p))
		}
	}
	svc.Info.MergeFold = svc.mergeFold
	if e, ok := svc.Proto.(vnodes.Exacter); ok {
		svc.Info.Exact = e.Exact
	} else if svc.Merger == nil && svc.blind == nil {
		svc.Plain = true
		svc.Info.Exact = func(string) bool { return true }
	}
	svc.TakesBatches = svc.Plain && svc.Info.NamesMethods && svc.Spanner == nil
	_, svc.WorksWhileLeading = svc.Proto.(vnodes.LeadingWorker)
	if svc.WorksWhileLeading && !svc.Plain {
		return nil, fmt.Errorf("service %s: WhileLeading needs a leader, and a vnode with Merge, Blind or Exact may be leaderless: "+
			"remove those methods, or move WhileLeading into an exact service", s.Name)
	}
	if methods, typed := svc.Proto.(optional.Typed); typed && svc.WorksWhileLeading {
		svc.InternalCommands = internalCommands(methods.Endpoints())
	}
	svc.Buckets = bucketsOf(svc)
	return svc, nil
}

func internalCommands(endpoints []vnodes.Endpoint) (names []string) {
	for _, e := range endpoints {
		if e.Kind == vnodes.CommandEndpoint && e.Internal {
			names = append(names, e.Name)
		}
	}
	return names
}

// hasFields reports whether a vnode of type t has more than a list of methods, which it may embed.
func hasFields(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return t.Kind() != reflect.Slice
	}
	for field := range t.Fields() {
		if !field.Anonymous || hasFields(field.Type) {
			return true
		}
	}
	return false
}

// Reads reports whether cmd must see the newest record to be right. One that makes
// Blind panic does.
func (s *Service) Reads(cmd []byte) (reads bool) {
	defer func() {
		if recover() != nil {
			reads = true
		}
	}()
	_, cmd = header.Parse(cmd, header.EndUser)
	return s.blind == nil || !s.blind.Blind(cmd)
}

// Expires is when r goes out of date; zero for never, and if Expires panics.
func (s *Service) Expires(r vnodes.Record) (at time.Time) {
	if s.Expirer == nil {
		return at
	}
	defer func() {
		if recover() != nil {
			at = time.Time{}
		}
	}()
	return s.Expirer.Expires(Shown(r))
}

// Expire is what is left of r at now; r itself if Expire panics.
func (s *Service) Expire(r vnodes.Record, now time.Time) (left vnodes.Record) {
	defer func() {
		if recover() != nil {
			left = r
		}
	}()
	return stored(s.Expirer.Expire(Shown(r), now), r)
}

// Merge makes one record of what is there and what comes in.
func (s *Service) Merge(key []byte, have, incoming vnodes.Record) vnodes.Record {
	if s.Merger == nil {
		return have.Newer(incoming)
	}
	merged := stored(s.Merger.Merge(key, Shown(have), Shown(incoming)), have, incoming)
	if lossy, ok := s.Merger.(optional.LossyMerger); ok && s.Warn != nil {
		for _, w := range append(lossy.MergeLosses(merged.Value, have.Value), lossy.MergeLosses(merged.Value, incoming.Value)...) {
			s.Warn(key, w)
		}
	}
	return merged
}

// Superseded reports whether have would hide what the new write fresh brings.
func (s *Service) Superseded(key []byte, have, fresh vnodes.Record) bool {
	switch {
	case s.judge != nil:
		return s.judge.Superseded(key, Shown(have), Shown(fresh))
	case s.Merger != nil:
		return false
	}
	return have.Stamp.Compare(fresh.Stamp) > 0
}

// InfoOn is what routing must know of s on ring r.
func (s *Service) InfoOn(r *ring.Ring) wire.ServiceInfo {
	info := s.Info
	info.N = s.Replicas(r)
	return info
}

// mergeItems is the service's merge of two coverage items; a panic in it is an error.
func (s *Service) mergeItems(req []byte, a, b *vnodes.Item) (merged vnodes.Item, err error) {
	defer func() {
		if why := recover(); why != nil {
			err = fmt.Errorf("%w: %v", ErrPanicked, why)
		}
	}()
	if s.Contain != nil {
		return s.containItems(req, a, b)
	}
	merged, err = s.items.MergeItems(req, *a, *b)
	return merged, UserError(err)
}

// Reconcile takes the encoded records that each replica has read, and returns for each the effect that brings it up
// to date, or nil.
func (s *Service) Reconcile(records [][]byte) (effects [][]byte, err error) {
	merged := make(map[string]vnodes.Record)
	has := make([]map[string]vnodes.Record, len(records))
	for i, b := range records {
		writes, err := storage.ParseWrites(b)
		if err != nil {
			return nil, fmt.Errorf("records of replica %d: %w", i, err)
		}
		has[i] = make(map[string]vnodes.Record, len(writes))
		for _, w := range writes {
			r, ok := merged[string(w.Key)]
			if ok {
				if r, err = s.mergeAnswers(w.Key, r, w.Record); err != nil {
					return nil, err
				}
			} else {
				r = w.Record
			}
			merged[string(w.Key)] = r
			has[i][string(w.Key)] = w.Record
		}
	}
	keys := slices.Sorted(maps.Keys(merged))
	effects = make([][]byte, len(records))
	for i := range records {
		var lacks []storage.Write
		for _, key := range keys {
			want := merged[key]
			if have, ok := has[i][key]; !ok || !SameRecord(&have, &want) {
				lacks = append(lacks, storage.Write{Key: []byte(key), Record: want})
			}
		}
		if len(lacks) > 0 {
			effects[i] = storage.AppendWrites(nil, lacks)
		}
	}
	return effects, nil
}

// Bare returns a service without code, which is enough to name its files and place its slots.
func Bare(name string, n int) *Service {
	return &Service{Service: vnodes.Service{Name: name, N: n}, ID: wire.ServiceID(name)}
}

// Promptly reports whether cmd is prompt. One that makes Prompt panic is not.
func (s *Service) Promptly(cmd []byte) (prompt bool) {
	defer func() {
		if recover() != nil {
			prompt = false
		}
	}()
	return s.Prompt.Prompt(cmd)
}

// CanSpan reports whether its records can be part of a transaction or a message.
func (s *Service) CanSpan() bool { return s.Plain || s.Spanner != nil }

// Opens reports whether cmd begins an operation over several partitions. One that makes Opens panic does not.
func (s *Service) Opens(cmd []byte) (opens bool) {
	defer func() { _ = recover() }()
	return s.Spanner != nil && s.Spanner.Opens(cmd)
}

// Ends is Spanner.Ends; false without one, and if it panics.
func (s *Service) Ends(cmd []byte) (ends bool) {
	defer func() { _ = recover() }()
	return s.Spanner != nil && s.Spanner.Ends(cmd)
}

// UserError gives a code to an error that the user's code has returned; see wire.EncodeService.
func UserError(err error) error {
	if err == nil {
		return nil
	}
	return wire.EncodeService(err)
}

// ProbeError calls the methods of an author's error, which panic if it holds a nil pointer. Call it where that is recovered.
func ProbeError(err error) {
	if err != nil {
		_ = err.Error()
		_ = errors.Is(err, ErrPanicked) // this walks the chain
		_ = UserError(err)
	}
}

// ErrPanicked is wrapped by the error that a panic of the user's code becomes.
var ErrPanicked = errors.New(wire.PanicText)

// SameRecord reports whether two records are equal.
func SameRecord(a, b *vnodes.Record) bool {
	return a.Stamp == b.Stamp && a.Flags == b.Flags && bytes.Equal(a.Value, b.Value)
}
