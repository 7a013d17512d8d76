package node

import (
	"fmt"

	"github.com/ringcore/ringcore/metadata"
)

// The values of Config.Buckets.
const (
	bucketsExact  = "exact"
	bucketsQuorum = "quorum"
)

// birth returns the first State of the cluster that self creates. With quorum buckets or a hold it is one
// that older versions can join.
func (c *Config) birth(self metadata.Member) *metadata.State {
	first := metadata.Birth(self, c.Partitions, c.Replicas)
	if c.Buckets == bucketsQuorum || c.holdsExact() {
		return first
	}
	return first.WithHashTags(c.Buckets == bucketsExact || c.Replicas > 1)
}

// holdsExact reports whether c.Hold rules out exact buckets.
func (c *Config) holdsExact() bool {
	below := func(name string, need int) bool {
		version, held := c.Hold[name]
		return held && version < need
	}
	return below(metadata.MetadataCapability, metadata.PolicyVersion) || below(metadata.ExactCapability, 1)
}

func (c *Config) checkBuckets() error {
	switch {
	case c.Buckets != "" && c.Buckets != bucketsExact && c.Buckets != bucketsQuorum:
		return fmt.Errorf("buckets (--buckets) %q: must be exact or quorum", c.Buckets)
	case c.Buckets == bucketsExact && c.holdsExact():
		return fmt.Errorf("--buckets exact needs metadata=%d and exact=1, which --hold rules out: drop one of the two flags", metadata.PolicyVersion)
	}
	return nil
}
