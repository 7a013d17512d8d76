package auth

import "strings"

// Users are added by a command in raft's log, which every member must apply alike. Release 8 would refuse one with the
// role worker, also when it replays the log after a rollback, and its metadata would differ from then on. So that role is
// stored as the role read on buckets that nobody has: one that marks it, and one for each service. Under release 8 such a
// user sees the cluster's status, and no data.
const workerMark = "\x00worker "

// Stored returns g as the metadata holds it.
func (g *Grant) Stored() Grant {
	if g.Role != Worker {
		return *g
	}
	buckets := []string{workerMark}
	for _, service := range g.Services {
		buckets = append(buckets, workerMark+service)
	}
	return Grant{Role: Read, Buckets: buckets}
}

// Rights undoes Grant.Stored.
func (u *User) Rights() Grant {
	if len(u.Buckets) == 0 || u.Buckets[0] != workerMark {
		return u.Grant
	}
	g := Grant{Role: Worker}
	for _, bucket := range u.Buckets[1:] {
		g.Services = append(g.Services, strings.TrimPrefix(bucket, workerMark))
	}
	return g
}
