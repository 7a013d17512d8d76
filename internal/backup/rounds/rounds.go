package rounds

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
)

// Cursor names a round. Asking for the one after it says that it is stored.
type Cursor struct {
	Archive string `json:"archive,omitempty"` // the archive's id; empty for a backup
	Series  string `json:"series,omitempty"`  // what the nodes keep their tails under; a round draws one if it is empty
	Token   string `json:"token,omitempty"`   // of the round
	Seq     uint64 `json:"seq,omitempty"`     // rises with each round that has records; an archiver gives its segment's number
	// Position is a time of stamps. No record below it is missing from the rounds so far.
	Position uint64    `json:"position,omitempty"`
	Time     time.Time `json:"time,omitzero"`   // the round's Begun
	Epoch    uint64    `json:"epoch,omitempty"` // of the cluster then
	Modes    uint64    `json:"modes,omitempty"` // of a backup: a hash of the modes of buckets
	// LeftOut are the services that the round lacks. Position stays where it was until there are none.
	LeftOut []lack.LeftOut `json:"left_out,omitempty"`
	// Positions go on for the other services, while some hold Position back.
	Positions *lack.Positions `json:"positions,omitempty"`
}

// Request is the body of POST /v1/rounds.
type Request struct {
	After Cursor `json:"after"`
	// Begin begins the archive After.Archive, or begins it anew. It is whole once a base has been read.
	Begin bool `json:"begin,omitempty"`
	// Failing says what is wrong with the archive; empty if nothing. nil leaves that as it was.
	Failing *string `json:"failing,omitempty"`
	// Every is the time between the archiver's rounds, if that is long. The archive is late only after that.
	Every float64 `json:"every_seconds,omitempty"`
	// Partial lets the round leave out services that are in trouble. It needs Head.Partial.
	Partial bool `json:"partial,omitempty"`
	// Here has the node run the round even if another could include more services. Otherwise it answers moved.
	Here bool `json:"here,omitempty"`

	// The rest is for a backup, whose rounds have only the records that can be part of a transaction or a message.
	Services   []string `json:"services,omitempty"`
	Partitions int      `json:"partitions,omitempty"` // of the ring when it began
	Cut        bool     `json:"cut,omitempty"`        // an archive's rounds are all cuts
}

// Head describes the cluster at the beginning of a round.
type Head struct {
	ClusterID    string                      `json:"cluster_id"`
	Partitions   int                         `json:"partitions"`
	Replicas     int                         `json:"replicas"`
	Services     []Service                   `json:"services"`
	Buckets      map[string]wire.BucketProps `json:"buckets"`
	Exact        bool                        `json:"exact,omitempty"`   // the mode of buckets without one
	Capabilities map[string]int              `json:"capabilities"`      // the lasting ones in use, which a reader of the records needs
	Demoted      bool                        `json:"demoted,omitempty"` // it takes no commands
	Standby      bool                        `json:"standby,omitempty"` // it has no rounds: it is a standby, or is being restored

	Partial bool        `json:"partial,omitempty"` // only in GET /v1/rounds: its rounds can leave out services
	Lacks   []lack.Lack `json:"lacks,omitempty"`   // only in a segment's head: what the archive lacks at that segment
}

// Described returns the Head in a segment's description. It is empty if that does not parse, which an import refuses.
func Described(meta json.RawMessage) *Head {
	h := new(Head)
	_ = json.Unmarshal(meta, h)
	return h
}

// Service is one of the cluster's services.
type Service struct {
	Name     string `json:"name"`
	Replicas int    `json:"replicas"`
	// Generation changes when the cluster removes the service, whose name may return. It is 0 if that is not known.
	Generation uint64 `json:"generation,omitempty"`
	Paused     bool   `json:"paused,omitempty"` // an operator has paused its deferred calls in the whole cluster
	// Unused says that too few members have ever run it for a write to be acknowledged. A reader need not run it.
	Unused bool `json:"unused,omitempty"`

	UnknownFields string `json:"unknown_fields,omitempty"` // its setting unknown-fields; older releases do not say
}

// Part names a partition of a service.
type Part struct {
	Service   string `json:"service"`
	Partition int    `json:"partition"`
}

// Round ends a stream.
type Round struct {
	Cursor  Cursor    `json:"cursor,omitzero"`
	Begun   time.Time `json:"begun"` // it has all that was acknowledged before
	Fixed   time.Time `json:"fixed"` // and nothing that was written after
	Records int64     `json:"records"`
	Bytes   int64     `json:"bytes"`            // of keys and values
	Newest  uint64    `json:"newest,omitempty"` // the time of the latest stamp
	// Stamped is the time of stamps at Fixed, if they had a lead.
	Stamped time.Time `json:"stamped,omitzero"`
	// RoundTripMS is the round trip from the coordinator to the farthest member.
	RoundTripMS int64 `json:"round_trip_ms,omitempty"`
	// Lost are the partitions whose changes are not known, in a round of a backup. It must read them, and then ask
	// for another round.
	Lost []Part `json:"lost,omitempty"`
}

// Service returns the service of that name.
func (h *Head) Service(name string) (Service, bool) {
	if i := slices.IndexFunc(h.Services, func(s Service) bool { return s.Name == name }); i >= 0 {
		return h.Services[i], true
	}
	return Service{}, false
}
