// Package releasecheck reads a running cluster through its HTTP API, and gives the records to package check.
//
// [Checkers] selects a program's services, and [Service] checks one. [Program] does both, for a program without package cli.
// The package starts no goroutine.
package releasecheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/check"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/internal/services/unknownfields/origin"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// What to do about the two kinds of failures.
const (
	unreadableAdvice = "list a removed field in its type's RetiredFields, " +
		"give a changed type an Upgrade with typed.Versioned, and a renamed method its former name with Formerly"
	misfitAdvice = "put changed steps of a workflow behind a workflow.Change, and give a renamed method its former name with Formerly. " +
		"If runs have already started on the changed steps, pass the old function to the workflow's Earlier. " +
		"Before a rollback, let the runs that would be held end"
)

// Verdict says in which ways a release has failed the checks of some services, and what to do. Both are empty if it has passed.
func Verdict(reports ...*check.Report) (failure, advice string) {
	var unreadable, misfit []string
	for _, r := range reports {
		if r.Unreadable() > 0 {
			unreadable = append(unreadable, r.Service)
		}
		if r.Misfits > 0 {
			misfit = append(misfit, r.Service)
		}
	}
	cannotRead := fmt.Sprintf("cannot read all that service %s has stored", strings.Join(unreadable, " or "))
	wouldHold := "would hold runs of service " + strings.Join(misfit, " and ")
	switch {
	case len(unreadable) > 0 && len(misfit) > 0:
		return cannotRead + ", and " + wouldHold, unreadableAdvice + "; " + misfitAdvice
	case len(unreadable) > 0:
		return cannotRead, unreadableAdvice
	case len(misfit) > 0:
		return wouldHold, misfitAdvice
	}
	return "", ""
}

// Cluster is the HTTP API of a running cluster.
type Cluster interface {
	// Get reads the JSON document at path into v.
	Get(ctx context.Context, path string, v any) error
	// Fold passes the records of partition p, of a ring whose size is of, to read. After a failure it may begin again.
	Fold(ctx context.Context, service string, p, of int, read func(io.Reader) error) error
}

// NewChecker returns the checker of s, or nil if s is not typed.
func NewChecker(s vnodes.Service) (*check.Checker, error) {
	declared, typed := schema.Of(s)
	if !typed {
		return nil, nil
	}
	if declared.Invalid != nil {
		return nil, fmt.Errorf("a node of this binary would not start: service %s: %w", s.Name, declared.Invalid)
	}
	return check.New(s.Name, declared), nil
}

// Service reads the checker's service, and the others that may hold messages for it. The result is in c.Report.
func Service(ctx context.Context, api Cluster, c *check.Checker) error {
	cluster, err := describe(ctx, api)
	if err != nil {
		return err
	}
	setting, err := unknownFields(ctx, api, &cluster, c.Service)
	if err != nil {
		return err
	}
	c.DropsUnknownFields = setting == unknownfields.Warn
	var services []string
	for _, s := range cluster.Services {
		if s.Name != c.Service && s.Unavailable == "" && mayHoldMessages(ctx, api, s.Name) {
			services = append(services, s.Name)
		}
	}
	// The senders come first, so that a message which is delivered meanwhile is not missed.
	for _, service := range append(services, c.Service) {
		for p := 0; p < cluster.Partitions && !c.Hung; p++ {
			if err := checkPartition(ctx, api, c, service, p, cluster.Partitions); err != nil {
				return fmt.Errorf("the check is incomplete: read partition %d of service %s: %w", p, service, err)
			}
		}
	}
	return nil
}

// unknownFields returns the setting by which this release's writes will go.
func unknownFields(ctx context.Context, api Cluster, cluster *admin.BackupView, service string) (string, error) {
	for _, s := range cluster.Services {
		if s.Name == service && s.UnknownFields != "" {
			return s.UnknownFields, nil
		}
	}
	var members []admin.MemberView
	err := api.Get(ctx, "/v1/members", &members)
	return origin.AfterUpgrade(members), err
}

func mayHoldMessages(ctx context.Context, api Cluster, service string) bool {
	if service == codec.Service {
		return false
	}
	var activity admin.ActivityView
	err := api.Get(ctx, "/v1/activity/"+url.PathEscape(service), &activity)
	return err != nil || len(activity.Silent) > 0 || activity.Messages+activity.Parked > 0
}

func describe(ctx context.Context, api Cluster) (cluster admin.BackupView, err error) {
	if err := api.Get(ctx, "/v1/backup", &cluster); err != nil {
		return cluster, err
	}
	if cluster.Partitions == 0 { // the check would pass without having read anything
		return cluster, errors.New("the answer to GET /v1/backup describes no cluster: give the address of a node's HTTP API")
	}
	return cluster, nil
}

func checkPartition(ctx context.Context, api Cluster, c *check.Checker, service string, p, of int) error {
	before := c.Report
	return api.Fold(ctx, service, p, of, func(body io.Reader) error {
		c.Report = before.Clone() // a try that has failed counts nothing
		blocks := wire.NewBlockReader(body)
		return host.Inspect(c, service, ring.Partition(p), func() (wire.Item, error) { return blocks.Item(blockError) })
	})
}

// blockError returns the error with which a node has ended a stream of records; nil for any other block.
func blockError(kind wire.BlockKind, body []byte) error {
	if kind != wire.BlockError {
		return nil
	}
	var why struct{ Detail string }
	if err := json.Unmarshal(body, &why); err != nil {
		return err
	}
	return errors.New(why.Detail)
}
