package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Tenant is the state of a tenant's key.
type Tenant struct{ Requests, Rows int }

var (
	request = typed.Command[string, Tenant]{Service: "jobs", Name: "request"}
	copied  = typed.Command[int, none]{Service: "jobs", Name: "copied", Internal: true}
)

var copyJob = typed.Task[string, int]{
	Service: "jobs", Name: "copy", Timeout: time.Hour, Then: copied,
	AtOnce:   20,                                    // on each node
	Limit:    typed.Limit{AtOnce: 2, PerSecond: 10}, // in the whole cluster, for each group
	LimitPer: typed.GroupOf(func(tenant, _ string) string { return tenant }),
}

func onRequest(tx *ringcore.Tx, t *Tenant, table string) (Tenant, error) {
	t.Requests++
	return *t, copyJob.Start(tx, table)
}

func onCopied(_ *ringcore.Tx, t *Tenant, rows int) (none, error) {
	t.Rows += rows
	return none{}, nil
}
