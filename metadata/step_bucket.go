package metadata

import (
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Bounds of State.Buckets: every node and client gets all of it.
const (
	maxBuckets    = 1000 // with properties of their own
	maxBucketName = 1 << 10
)

// Bucket tells the properties of a bucket; the zero value if it has none of its own.
func (s *State) Bucket(name string) wire.BucketProps { return s.Buckets[name] }

// bucket changes properties of a bucket. One that is left with none is forgotten.
func (s *State) bucket(name string, c *wire.BucketChange) (bool, error) {
	switch {
	case name == "" || len(name) > maxBucketName || c == nil:
		return false, wire.Errorf(wire.BadRequest, "a change of a bucket needs its name, of 1 to %d bytes, and what to change", maxBucketName)
	case !utf8.ValidString(name): // JSON encoding could make two such names collide
		return false, wire.Errorf(wire.BadRequest, "a bucket with properties of its own needs a name that is text (UTF-8)")
	}
	for _, q := range []*wire.Quorum{c.R, c.W, c.PR, c.PW} {
		if q != nil && *q <= wire.MaxQuorum && int(*q) > s.Wanted() {
			return false, wire.Errorf(wire.Refused, "%d replicas cannot answer: the cluster keeps %d; give at most that, or one, quorum or all", *q, s.Wanted())
		}
	}
	old, had := s.Buckets[name]
	props := old.With(c)
	switch {
	case props == old:
		return false, nil
	case !had && len(s.Buckets) >= maxBuckets:
		return false, wire.Errorf(wire.Refused, "%d buckets have properties of their own, and more cannot: give some of them back all defaults", maxBuckets)
	}
	if err := s.setMode(name, props); err != nil {
		return false, err
	}
	s.Buckets = withEntry(s.Buckets, name, props)
	if props == (wire.BucketProps{}) {
		delete(s.Buckets, name)
	}
	if len(s.Buckets) == 0 {
		s.Buckets = nil
	}
	return true, nil
}

// ExactCapability is in use once the cluster has had an exact bucket. Unlike other lasting capabilities it
// is not adopted when all members support it, so an upgraded cluster can roll back until then.
const ExactCapability = "exact"

// PolicyVersion is the metadata version that brought ring.Policy.
const PolicyVersion = 4

// Exact reports whether a bucket is exact rather than a quorum bucket.
func (s *State) Exact(bucket string) bool { return s.Ring.Exact(bucket) }

// WithHashTags returns the State of Birth for a cluster with hash tags, whose buckets are exact by default
// if exact is set. Nodes below PolicyVersion cannot join it.
func (s *State) WithHashTags(exact bool) *State {
	c := *s
	c.Format = PolicyVersion
	c.Ring = s.Ring.WithEpoch(s.Epoch)
	c.Ring.Policy = ring.Policy{HashTags: true, Default: ring.Mode{Exact: exact}}
	if exact {
		c.Used = map[string]int{ExactCapability: 1}
	}
	return &c
}

// setMode gives a bucket the mode that its new properties imply.
func (s *State) setMode(name string, props wire.BucketProps) error {
	exact := props.IsExact(s.Ring.Policy.Default.Exact)
	switch {
	case props.Exact == wire.SwitchOn && !exact:
		return wire.Errorf(wire.Refused, "bucket %q cannot be exact and have siblings or sloppy quorums: set exact=false, or siblings=false and sloppy=false, in the same change", name)
	case exact == s.Exact(name):
		return nil
	}
	if can, least := s.common(ExactCapability, ""); can < 1 {
		return wire.Errorf(wire.NotSupported, "%s does not support exact buckets: %s", least.Name, least.remedy(ExactCapability))
	}
	if _, err := s.use(ExactCapability, 1); err != nil {
		return err
	}
	if len(s.Ring.Policy.Buckets) >= 2*maxBuckets {
		return wire.Errorf(wire.Refused, "too many buckets are still changing their mode: ringcore service list shows the members that they wait for")
	}
	put(&s.editPolicy().Buckets, name, ring.Mode{Exact: exact, Since: s.Epoch})
	return s.beginConversion(false)
}
