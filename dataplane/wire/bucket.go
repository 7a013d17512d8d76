package wire

import "encoding/json"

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
