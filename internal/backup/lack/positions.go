package lack

// WatermarksCapability lets a service that is behind have GC watermarks and an archive position of its own, so that the
// tombstones of the others are collected. It is lasting: an older node would apply the others' watermarks to it.
const WatermarksCapability = "service-watermarks"

// Positions are an archive's positions by service, while those differ. A position is a time of stamps, below which the
// archive lacks no record.
//
// They always stand beside a common position, which holds for all services. So whoever drops them only keeps more
// tombstones, and reads more records again. They are never changed in place.
type Positions struct {
	Behind map[string]uint64 `json:"behind"`
	Others uint64            `json:"others"`
}

// Others stands for any service that is not behind.
const Others = ""

// NewPositions returns the positions that of gives for the services and for Others; nil if no service is behind.
func NewPositions(services []string, of func(service string) uint64) *Positions {
	p := &Positions{Behind: map[string]uint64{}, Others: of(Others)}
	for _, name := range services {
		if own := of(name); own < p.Others {
			p.Behind[name] = own
		}
	}
	if len(p.Behind) == 0 {
		return nil
	}
	return p
}

// Of returns the position of a service. p may be nil.
func (p *Positions) Of(service string, common uint64) uint64 {
	if p == nil {
		return common
	}
	if own, behind := p.Behind[service]; behind {
		return max(own, common)
	}
	return max(p.Others, common)
}
