package restore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"

	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// history is how the source has changed between a plan's base and its end.
type history struct {
	last       rounds.Head // at the end
	partitions int         // the fewest that it has had: a resize raises them, and a switch-over may lower them

	inBase, inLog outdated
}

// outdated names the services that were removed, each with the number of the last file whose records of it are void.
type outdated map[string]uint64

func (o outdated) has(service string, file *archive.Segment) bool { return file.Number <= o[service] }

func readHistory(ctx context.Context, a *archive.Archive, p *archive.Plan) (*history, error) {
	heads, err := a.Metas(ctx, p)
	if err != nil {
		return nil, err
	}
	y := &history{inBase: outdated{}, inLog: outdated{}}
	for i, h := range heads {
		y.last = rounds.Head{}
		if err := json.Unmarshal(h.Meta, &y.last); err != nil {
			return nil, fmt.Errorf("%w: the description of segment %d: %w", archive.ErrDamaged, h.Number, err)
		}
		y.partitions = min(cmp.Or(y.partitions, y.last.Partitions), y.last.Partitions)
		before := heads[max(i-1, 0)]
		for _, name := range RemovedServices(before.Meta, h.Meta) {
			y.inBase[name] = math.MaxUint64
			y.inLog[name] = before.Number
		}
	}
	return y, nil
}

// RemovedServices compares the descriptions of two segments, the second of which may have a removed service's name again.
func RemovedServices(before, after json.RawMessage) (names []string) {
	var old, now rounds.Head
	if bytes.Equal(before, after) || json.Unmarshal(before, &old) != nil || json.Unmarshal(after, &now) != nil {
		return nil // the cluster refuses a description that does not parse
	}
	for _, s := range old.Services {
		kept, ok := now.Service(s.Name)
		comparable := old.ClusterID == now.ClusterID && s.Generation > 0 && kept.Generation > 0
		if !ok || comparable && kept.Generation != s.Generation {
			names = append(names, s.Name)
		}
	}
	return names
}
