package ring

import (
	"bytes"
	"maps"
)

// Policy says how keys are placed and replicated. It is part of the Ring, so a node never sees a gen
// without the policy that goes with it.
type Policy struct {
	HashTags bool            `json:"hash_tags,omitempty"` // keys are placed by their {tag}; fixed when the cluster is created
	Default  Mode            `json:"default,omitzero"`    // of the buckets that are not listed
	Buckets  map[string]Mode `json:"buckets,omitempty"`   // those whose mode was changed
}

// Mode says whether a bucket is exact or a quorum bucket.
type Mode struct {
	Exact bool  `json:"exact,omitempty"`
	Since Epoch `json:"since,omitempty"` // the mode has not changed after this epoch
}

// Equal reports whether p and o are the same policy.
func (p *Policy) Equal(o *Policy) bool {
	return p.HashTags == o.HashTags && p.Default == o.Default && maps.Equal(p.Buckets, o.Buckets)
}

// Mode returns the mode of a bucket of the key/value service.
func (r *Ring) Mode(bucket string) Mode {
	if m, ok := r.Policy.Buckets[bucket]; ok {
		return m
	}
	return r.Policy.Default
}

// Exact reports whether requests to a bucket of the key/value service go through the partition's leader.
func (r *Ring) Exact(bucket string) bool { return r.Mode(bucket).Exact }

// Position returns a key's position on r.
func (r *Ring) Position(bucket string, key []byte) Hash {
	if r.Policy.HashTags {
		key = HashTag(bucket, key)
	}
	return HashKey(bucket, key)
}

// Locate returns a key's partition.
func (r *Ring) Locate(bucket string, key []byte) Partition {
	return Locate(r.Position(bucket, key), r.Q())
}

// HashTag returns the part of key that places it in a cluster with hash tags. As in Redis, that is the
// text between the first { and the next }, or the whole key if there is none. Keys without a bucket have
// no tags: their services may store records that a restore could not trace back to a key.
func HashTag(bucket string, key []byte) []byte {
	if open := bytes.IndexByte(key, '{'); open >= 0 && bucket != "" {
		if n := bytes.IndexByte(key[open+1:], '}'); n > 0 {
			return key[open+1:][:n]
		}
	}
	return key
}
