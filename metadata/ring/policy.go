package ring

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
)

// Policy says how keys are placed and replicated. It is part of the Ring, so a node never sees a gen
// without the policy that goes with it.
type Policy struct {
	HashTags bool             `json:"hash_tags,omitempty"` // keys are placed by their {tag}; fixed when the cluster is created
	Default  Mode             `json:"default,omitzero"`    // of the buckets that are not listed
	Buckets  map[string]Mode  `json:"buckets,omitempty"`   // those that differ from the default, or are being converted
	Services map[string]Count `json:"services,omitempty"`  // overrides the N of the services' programs
	Resizes  []Resize         `json:"resizes,omitempty"`   // oldest first
	Split    Split            `json:"split,omitzero"`

	Role     Role     `json:"role,omitempty"`
	Restores []string `json:"restores,omitempty"` // the services that Restoring concerns; all if empty
	Promoted Epoch    `json:"promoted,omitempty"` // of a promotion, until all nodes have merged their replicas for it

	// Unused partitions take their new places without transfers. Placing is the epoch since which nodes open no slot
	// that is unused, or 0. Placed is the epoch at which lists were last replaced that way.
	Placing Epoch `json:"placing,omitempty"`
	Placed  Epoch `json:"placed,omitempty"`

	// While slots are converted to a new policy, Changed is the epoch of the newest change. Pending lists the
	// nodes that are not done, each with the epoch of the oldest change that it has yet to apply.
	Changed Epoch            `json:"changed,omitempty"`
	Pending map[NodeID]Epoch `json:"pending,omitempty"`
}

// Count is the replica count of a service. It changes in stages, each of which ends when all nodes have
// converted their slots:
//
//	{N: 1} → {N: 3, Old: 1} → {N: 3}                    the new slots fill
//	{N: 3} → {N: 3, Next: 1} → {N: 1, Old: 3} → {N: 1}  the slots that stay catch up, then the others go
type Count struct {
	N    int `json:"n"` // 0: as many as the cluster
	Old  int `json:"old,omitempty"`
	Next int `json:"next,omitempty"`
}

// Changing reports whether a change of c is under way.
func (c Count) Changing() bool { return c.Old != 0 || c.Next != 0 }

// Falling reports whether c is being lowered.
func (c Count) Falling() bool { return c.Next != 0 || c.Old > c.N }

// Wanted is the count once the change is done.
func (c Count) Wanted() int { return cmp.Or(c.Next, c.N) }

// Readable is how many slots serve reads: during a change, the lower count.
func (c Count) Readable() int { return cmp.Or(c.Next, min(c.Old, c.N), c.N) }

// Slots returns a service's slots of p for quorums: the first n, unless the policy has its count. Slots
// that the service is gaining or giving up are marked as catching up. The caller must not modify the result.
func (r *Ring) Slots(service string, p Partition, n int) []Replica {
	c := r.Policy.Services[service]
	slots := r.Replicas(p, cmp.Or(c.N, n))
	if c.Changing() {
		slots = slices.Clone(slots)
		for i := c.Readable(); i < len(slots); i++ {
			slots[i].CatchingUp = true
		}
	}
	return slots
}

// Resizing reports whether the replica count of any service is changing.
func (p *Policy) Resizing() bool {
	for _, c := range p.Services {
		if c.Changing() {
			return true
		}
	}
	return false
}

// Fence returns r with the same lists under new gens, so that requests planned with r are stale. With forced
// it also raises Forced: slots that are new to a service fetch their records from the others, and the next
// election needs all voters.
func (r *Ring) Fence(forced bool) *Ring {
	c := *r
	c.Assignments = slices.Clone(r.Assignments)
	for p := range c.Assignments {
		a := &c.Assignments[p]
		a.Gen++
		a.Rebuilt = a.Gen
		if forced {
			a.Forced = a.Gen
		}
	}
	return &c
}

// Mode says whether a bucket is exact or a quorum bucket.
type Mode struct {
	Exact bool  `json:"exact,omitempty"`
	Since Epoch `json:"since,omitempty"` // the epoch of the change, until all nodes have converted the bucket
}

// Equal reports whether p and o are the same policy.
func (p *Policy) Equal(o *Policy) bool {
	return p.HashTags == o.HashTags && p.Default == o.Default && p.Changed == o.Changed && slices.Equal(p.Resizes, o.Resizes) &&
		p.Placing == o.Placing && p.Placed == o.Placed &&
		p.Role == o.Role && p.Promoted == o.Promoted && slices.Equal(p.Restores, o.Restores) &&
		p.Split == o.Split && maps.Equal(p.Buckets, o.Buckets) && maps.Equal(p.Services, o.Services) && maps.Equal(p.Pending, o.Pending)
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
