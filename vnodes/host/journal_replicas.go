package host

import (
	"fmt"
	"strconv"

	"github.com/ringcore/ringcore/vnodes/storage"
)

// replicasPrefix + service: the N with which it was first registered here, in decimal.
const replicasPrefix = "replicas/"

// keepReplicas notes the N of services that are new here, and refuses one that has
// another than before: its new slots would have no records, and answer "not found".
func (m *Manager) keepReplicas() error {
	for _, svc := range m.services {
		n, err := m.journal.Replicas(svc.Name, svc.N)
		if err != nil {
			return fmt.Errorf("note the replicas of service %s: %w", svc.Name, err)
		}
		if n != svc.N {
			return fmt.Errorf("service %s: N is %d and was %d when it was first registered here, which it stays: "+
				"register it with N: %d, or under another name and copy the records", svc.Name, svc.N, n, n)
		}
	}
	return nil
}

// Replicas is the N that the service was first asked for with, which is n if this is the
// first time.
func (j *Journal) Replicas(service string, n int) (int, error) {
	key := replicasPrefix + service
	b, known := j.Get(key)
	if !known {
		return n, j.Set(key, strconv.AppendInt(nil, int64(n), 10))
	}
	first, err := strconv.Atoi(string(b))
	if err != nil {
		return 0, fmt.Errorf("%w: %w", storage.ErrCorrupt, err)
	}
	return first, nil
}
