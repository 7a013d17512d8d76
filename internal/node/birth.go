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

// birth returns the first State of the cluster that self creates.
func (c *Config) birth(self metadata.Member) *metadata.State {
	first := metadata.Birth(self, c.Partitions, c.Replicas)
	if c.Buckets != bucketsExact {
		return first
	}
	return first.WithHashTags(true)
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
