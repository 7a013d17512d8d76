package view

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// previewBytes is how much of a value an explanation shows.
const previewBytes = 120

// copiesRequest is the JSON body of OpCopies.
type copiesRequest struct {
	Bucket string `json:"bucket"`
	Key    []byte `json:"key"`
	// Service is empty for kv. Older nodes ignore it, and answer without CopyView.Service.
	Service string `json:"service,omitempty"`
	Record  []byte `json:"record,omitempty"` // with Service: the record's key
}

// ownCopies is what this node holds of a key; nodes are named by their ids.
func (c *Cluster) ownCopies(ask *copiesRequest) []admin.CopyView {
	r := c.Meta.Ring()
	p := r.Locate(ask.Bucket, ask.Key)
	views := []admin.CopyView{}
	service, record := ask.Service, ask.Record
	if service == "" {
		service = codec.Service
		record = codec.RecordKey(ask.Bucket, ask.Key)
	}
	for _, x := range c.Vnodes.Copies(service, p, record) {
		cv := admin.CopyView{Service: ask.Service, Slot: -1, For: string(x.For), State: x.State, Consensus: consensusView(x.Group)}
		if x.For == "" {
			cv.Slot = r.Place(p, c.Self.ID)
		}
		switch {
		case x.Err != nil:
			cv.Error = x.Err.Error()
		case x.Record != nil:
			now := c.Clocks.Timeline().Read()
			describe(&cv, x.Record, uint64(max(now.Time.UnixMilli(), 0)))
			cv.By = writerOf(c.Meta.State(), x.Record.Stamp)
			cv.Written = new(now.Written(*cv.Written).Truncate(time.Millisecond).UTC())
		}
		views = append(views, cv)
	}
	return views
}

// writerOf returns the id of the node that has issued a stamp. One with a bucket's mark has only its first half.
func writerOf(st *metadata.State, s vnodes.Stamp) string {
	id := fmt.Sprintf("%016x", s.Node)
	_, marked := statebucket.MarkOf(s)
	for _, m := range st.Members {
		if marked && strings.HasPrefix(string(m.ID), id[:8]) {
			return string(m.ID)
		}
	}
	return id
}

// describe fills cv with a record's version and values.
func describe(cv *admin.CopyView, r *vnodes.Record, nowMS uint64) {
	cv.Found = true
	cv.Deleted = r.Deleted()
	cv.Bytes = len(r.Value)
	cv.Written = new(time.UnixMilli(int64(r.Stamp.Time >> 16)).UTC())
	cv.Version = fmt.Sprintf("%x-%x", r.Stamp.Time, crc32.ChecksumIEEE(fmt.Appendf(r.Value[:len(r.Value):len(r.Value)], "%x %x %d", r.Stamp.Node, r.Stamp.ID, r.Flags)))
	if cv.Service != "" { // only its vnode knows the format
		if vv := (admin.ValueView{Bytes: len(r.Value)}); !r.Deleted() {
			vv.Preview, vv.Text, vv.Cut = preview(r.Value)
			cv.Values = append(cv.Values, vv)
		}
		return
	}
	s := codec.Stored{Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value}
	o, err := s.Object()
	if err != nil {
		cv.Error = err.Error()
		return
	}
	for _, e := range o.Values() {
		vv := admin.ValueView{Bytes: len(e.Value), Expired: e.Expired(nowMS)}
		if e.Expires != 0 {
			vv.Expires = new(codec.ExpiryTime(e.Expires).UTC())
		}
		vv.Preview, vv.Text, vv.Cut = preview(e.Display())
		cv.Values = append(cv.Values, vv)
	}
}

// preview returns the start of a value, as text or in hexadecimal.
func preview(value []byte) (text string, isText, truncated bool) {
	head := value[:min(len(value), previewBytes)]
	truncated = len(head) < len(value)
	for truncated && len(head) > previewBytes-utf8.UTFMax && !utf8.Valid(head) {
		head = head[:len(head)-1] // drop a partial UTF-8 sequence
	}
	control := func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0x7f }
	if !utf8.Valid(head) || bytes.ContainsFunc(head, control) {
		head = value[:min(len(value), previewBytes/2)]
		return hex.EncodeToString(head), false, len(head) < len(value)
	}
	return string(head), true, truncated
}

// Explain reports a key's placement and each node's copy of it.
func (v *View) Explain(ctx context.Context, bucket string, key []byte) (admin.ExplainView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.ExplainView{}, err
	}
	if err := codec.CheckKey(bucket, key); err != nil {
		return admin.ExplainView{}, err
	}
	if _, ok := c.Vnodes.Service(wire.ServiceID(codec.Service)); !ok {
		return admin.ExplainView{}, wire.Errorf(wire.Refused, "this node has no key/value service")
	}
	r := c.Meta.Ring()
	return v.explain(ctx, c, &copiesRequest{Bucket: bucket, Key: key}, r.N, r.Exact(bucket))
}

// ExplainService is Explain for the record that a service stores in the partition of bucket and key.
func (v *View) ExplainService(ctx context.Context, service, bucket string, key, record []byte) (admin.ExplainView, error) {
	c, info, err := v.serviceInfo(service)
	if err != nil {
		return admin.ExplainView{}, err
	}
	ask := &copiesRequest{Service: service, Bucket: bucket, Key: key, Record: record}
	ev, err := v.explain(ctx, c, ask, info.N, info.Exact != nil && info.Exact(bucket))
	if ev.Agree && !slices.ContainsFunc(ev.Copies, func(cv admin.CopyView) bool { return cv.Found }) {
		ev.Verdict = fmt.Sprintf("No replica has a record under %.100q. If the service stores it under another key, name that with --record.", record)
	}
	return ev, err
}

// ServicePreflist is Preflist for a service, whose replica count is the default for n.
func (v *View) ServicePreflist(ctx context.Context, service, bucket string, key []byte, n int) ([]admin.PreflistEntry, error) {
	_, info, err := v.serviceInfo(service)
	if err != nil {
		return nil, err
	}
	return v.Preflist(ctx, bucket, key, cmp.Or(n, info.N))
}

func (v *View) serviceInfo(service string) (*Cluster, wire.ServiceInfo, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, wire.ServiceInfo{}, err
	}
	info, ok := c.Vnodes.Service(wire.ServiceID(service))
	if !ok {
		err = wire.Errorf(wire.NotFound, "this node runs no service %.100q: ringcore service list shows the names", service)
	}
	return c, info, err
}

// explain asks the members for their copies of a record that has n replicas.
func (v *View) explain(ctx context.Context, c *Cluster, ask *copiesRequest, n int, exact bool) (ev admin.ExplainView, err error) {
	r := c.Meta.Ring()
	hash := r.Position(ask.Bucket, ask.Key)
	p := ring.Locate(hash, r.Q())
	ev = admin.ExplainView{
		Service: ask.Service, Record: string(ask.Record), Bucket: ask.Bucket, Key: string(ask.Key), Hash: hex.EncodeToString(hash[:]),
		Epoch: uint64(r.Epoch), Partition: int(p), Index: p.Index(r.Q()), Gen: uint64(r.Assignments[p].Gen), Exact: exact,
	}
	if ev.Preflist, err = v.Preflist(ctx, ask.Bucket, ask.Key, n); err != nil {
		return ev, err
	}
	ev.Props = c.Meta.State().Bucket(ask.Bucket)
	body, err := json.Marshal(ask)
	if err != nil {
		return ev, err
	}
	held := askOthers[[]admin.CopyView](ctx, c, wire.OpCopies, body...)
	held[c.Self.ID] = c.ownCopies(ask)
	slots := r.Assignments[p].Replicas
	if ask.Service != "" {
		slots = r.Replicas(p, n)
		dropKVCopies(held, slots)
	}
	ev.Copies = copyViews(c.Meta.State(), c.Live.Up, slots, held)
	ev.Agree, ev.Verdict = verdict(ev.Copies)
	ev.Leader = leaderOf(ev.Copies)
	return ev, nil
}

// dropKVCopies replaces the answers of older nodes, which describe kv whatever service they are asked for.
func dropKVCopies(held map[ring.NodeID][]admin.CopyView, slots []ring.Replica) {
	for id, copies := range held {
		if len(copies) == 0 || copies[0].Service != "" {
			continue
		}
		held[id] = nil
		if slot := slices.IndexFunc(slots, func(x ring.Replica) bool { return x.Node == id }); slot >= 0 {
			held[id] = []admin.CopyView{{Slot: slot, Error: "its version explains only kv: upgrade it"}}
		}
	}
}

// copyViews lists the copies in slot order, including unreachable ones, followed by hints.
func copyViews(st *metadata.State, up func(ring.NodeID) bool, slots []ring.Replica, held map[ring.NodeID][]admin.CopyView) []admin.CopyView {
	all := []admin.CopyView{}
	for i, x := range slots {
		if slices.ContainsFunc(held[x.Node], func(cv admin.CopyView) bool { return cv.For == "" }) {
			continue
		}
		why := "it did not answer"
		if !up(x.Node) {
			why = "it cannot be reached"
		} else if _, said := held[x.Node]; said {
			why = "it does not run the service, or does not know yet that it has a slot"
		}
		all = append(all, admin.CopyView{Node: st.NameOf(x.Node), Slot: i, Error: why})
	}
	for _, id := range slices.Sorted(maps.Keys(held)) {
		for _, cv := range held[id] {
			if cv.For != "" && !cv.Found && cv.Error == "" {
				continue // hints of other keys
			}
			cv.Node = st.NameOf(id)
			cv.For = st.NameOf(ring.NodeID(cv.For))
			cv.By = st.NameOf(ring.NodeID(cv.By))
			all = append(all, cv)
		}
	}
	slices.SortStableFunc(all, func(a, b admin.CopyView) int { return cmp.Compare(uint(a.Slot), uint(b.Slot)) })
	return all
}

// verdict reports whether the copies agree, with an explanation for operators.
func verdict(copies []admin.CopyView) (agree bool, words string) {
	versions := map[string]int{}
	var slots, unknown, hints, values int
	deleted, live := false, false
	for _, x := range copies {
		switch {
		case x.For != "":
			hints++
			continue
		case x.Error != "":
			unknown++
		default:
			versions[x.Version]++
			deleted = deleted || x.Deleted
			live = live || x.Found && !x.Deleted
			values = max(values, len(x.Values))
		}
		slots++
	}
	switch {
	case slots == unknown:
		return false, "No replica could be asked, so it is not known whether the key exists."
	case len(versions) > 1 && !live: // tombstones are not compared, and each replica collects its own
		words = "The key was deleted: no replica that answered holds a value, and not all hold the same tombstone."
	case len(versions) > 1:
		words = "The replicas do not hold the same. A read merges them, and the next comparison makes them equal."
	case versions[""] > 0:
		words = "No replica that answered has ever heard of this key, or it was deleted long ago."
	case deleted:
		words = fmt.Sprintf("The key was deleted: %s.", same(slots-unknown, "a tombstone"))
	case values > 1:
		words = fmt.Sprintf("The key has %d siblings: %s.", values, same(slots-unknown, "them"))
	default:
		words = fmt.Sprintf("The key exists: %s.", same(slots-unknown, "the same version"))
	}
	if unknown > 0 {
		words += fmt.Sprintf(" %d of %d replicas could not be asked.", unknown, slots)
	}
	if hints > 0 {
		words += fmt.Sprintf(" Hints of it wait for their owner: %d.", hints)
	}
	return unknown == 0 && (len(versions) == 1 || !live), words
}

func same(n int, what string) string {
	if n == 1 {
		return "its one replica that answered holds " + what
	}
	return fmt.Sprintf("%d replicas hold %s", n, what)
}
