package ring

// Resize records a rise of the number of partitions. Callers' positions and cursors may be older than that.
type Resize struct {
	From  int   `json:"from"`  // partitions before
	Epoch Epoch `json:"epoch"` // of the first ring after
	Time  int64 `json:"time"`  // about when, in milliseconds since 1970
}

// Resized returns the epoch from which r has had its number of partitions; 0 if that has never changed.
func (r *Ring) Resized() Epoch {
	if n := len(r.Policy.Resizes); n > 0 {
		return r.Policy.Resizes[n-1].Epoch
	}
	return 0
}

// Parent returns the partition of a ring of from that contains partition p of a ring of q, which is no smaller.
func (p Partition) Parent(q, from int) Partition {
	return Partition(((int(p)+q-1)%q/(q/from) + 1) % from)
}
