package wire

import (
	"encoding/json"
	"fmt"
	"strconv"
)

// Switch is a yes or no that may be left to the default. In JSON it is true, false
// or "default".
type Switch uint8

// The positions of a Switch.
const (
	SwitchDefault Switch = 0
	SwitchOn      Switch = 1
	SwitchOff     Switch = 2
)

// SwitchOf converts a bool to a Switch.
func SwitchOf(on bool) Switch {
	if on {
		return SwitchOn
	}
	return SwitchOff
}

// MarshalJSON writes s as true, false or "default".
func (s Switch) MarshalJSON() ([]byte, error) {
	switch s {
	case SwitchOn:
		return []byte("true"), nil
	case SwitchOff:
		return []byte("false"), nil
	}
	return []byte(`"default"`), nil
}

// UnmarshalJSON reads true, false or "default".
func (s *Switch) UnmarshalJSON(b []byte) error {
	var on bool
	switch {
	case string(b) == `"default"`:
		*s = SwitchDefault
	case json.Unmarshal(b, &on) == nil:
		*s = SwitchOf(on)
	default:
		return Errorf(BadRequest, "%s is neither true, false nor \"default\"", b)
	}
	return nil
}

// BucketProps are the properties of a bucket: the defaults of requests to it. The zero value
// leaves everything to the service.
type BucketProps struct {
	R        Quorum `json:"r"`
	W        Quorum `json:"w"`
	PR       Quorum `json:"pr"`
	PW       Quorum `json:"pw"`
	Sloppy   Switch `json:"sloppy"`         // fallbacks count
	Siblings bool   `json:"siblings"`       // for services that can: concurrent values are kept, instead of the newest only
	Exact    Switch `json:"exact,omitzero"` // requests are linearizable; by default as the cluster was created
}

// IsExact reports whether a bucket with these properties is exact, given the cluster's default. Siblings
// and sloppy quorums need a quorum bucket.
func (p BucketProps) IsExact(byDefault bool) bool {
	if p.Siblings || p.Sloppy == SwitchOn {
		return false
	}
	return p.Exact == SwitchOn || p.Exact == SwitchDefault && byDefault
}

// BucketChange is what is to change of a bucket's properties; nil leaves one as it is.
type BucketChange struct {
	R        *Quorum `json:"r,omitempty"`
	W        *Quorum `json:"w,omitempty"`
	PR       *Quorum `json:"pr,omitempty"`
	PW       *Quorum `json:"pw,omitempty"`
	Sloppy   *Switch `json:"sloppy,omitempty"`
	Siblings *bool   `json:"siblings,omitempty"`
	Exact    *Switch `json:"exact,omitempty"`
}

// With returns p with c applied.
func (p BucketProps) With(c *BucketChange) BucketProps {
	set(&p.R, c.R)
	set(&p.W, c.W)
	set(&p.PR, c.PR)
	set(&p.PW, c.PW)
	set(&p.Sloppy, c.Sloppy)
	set(&p.Siblings, c.Siblings)
	set(&p.Exact, c.Exact)
	return p
}

func set[T any](to, from *T) {
	if from != nil {
		*to = *from
	}
}

// Fill applies p to the options that c leaves at their default: R and PR for a query, else W and PW.
func (p *BucketProps) Fill(c *Call, query bool) {
	quorum, primary := p.W, p.PW
	if query {
		quorum, primary = p.R, p.PR
	}
	if c.Quorum == QuorumDefault {
		c.Quorum = quorum
	}
	if c.Primary == QuorumDefault {
		c.Primary = primary
	}
	if c.Flags&(CallSloppy|CallStrict) == 0 {
		switch p.Sloppy {
		case SwitchOn:
			c.Flags |= CallSloppy
		case SwitchOff:
			c.Flags |= CallStrict
		}
	}
}

// Quorum says how many slots must answer. 0 stands for the bucket's default, else
// the service's; the values above MaxQuorum are symbolic. In JSON it is a number,
// or "quorum", "all" or "default".
type Quorum uint8

// The symbolic quorums, and the largest number.
const (
	QuorumDefault  Quorum = 0
	MaxQuorum      Quorum = 7
	QuorumMajority Quorum = 254
	QuorumAll      Quorum = 255
)

// ParseQuorum reads a quorum as people write it: one, quorum, all, default or a
// number of replicas. The empty text is the default.
func ParseQuorum(s string) (Quorum, error) {
	switch s {
	case "", "default":
		return QuorumDefault, nil
	case "one":
		return 1, nil
	case "quorum":
		return QuorumMajority, nil
	case "all":
		return QuorumAll, nil
	}
	n, err := strconv.ParseUint(s, 10, 8)
	if q := Quorum(n); err == nil && q != QuorumDefault && q <= MaxQuorum {
		return q, nil
	}
	return 0, Errorf(BadRequest, "%q is no quorum: write one, quorum, all or 1 to %d", s, MaxQuorum)
}

// String is q as ParseQuorum reads it.
func (q Quorum) String() string {
	switch q {
	case QuorumDefault:
		return "default"
	case QuorumMajority:
		return "quorum"
	case QuorumAll:
		return "all"
	}
	return strconv.Itoa(int(q))
}

// MarshalJSON writes q as a number or a word.
func (q Quorum) MarshalJSON() ([]byte, error) {
	if q != QuorumDefault && q <= MaxQuorum {
		return strconv.AppendUint(nil, uint64(q), 10), nil
	}
	return strconv.AppendQuote(nil, q.String()), nil
}

// UnmarshalJSON reads a number or a word.
func (q *Quorum) UnmarshalJSON(b []byte) (err error) {
	text := string(b)
	if len(b) > 0 && b[0] == '"' {
		if err := json.Unmarshal(b, &text); err != nil {
			return fmt.Errorf("quorum: %w", err)
		}
	}
	*q, err = ParseQuorum(text)
	return err
}

// Stale reports whether any one replica may answer c, a query of an exact service.
func (c *Call) Stale() bool { return c.Quorum == 1 && c.Primary <= 1 }

// Copies is how many of k replicas c asks for; 0 if it leaves that to the majority.
func (c *Call) Copies(k int) (n int) {
	for _, q := range [...]Quorum{c.Quorum, c.Primary} {
		if q == QuorumAll {
			n = max(n, k)
		} else if q <= MaxQuorum {
			n = max(n, int(q))
		}
	}
	return n
}

// CannotBeMet marks the message of a request that asks for more replicas than there are. Its code is
// QuorumNotMet, but it has not run, and a retry does not help.
const CannotBeMet = " cannot be met: "
