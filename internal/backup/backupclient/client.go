package backupclient

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/platform/parallel"
)

// Request is one call of the HTTP API. Path is escaped.
type Request struct {
	Method, Path string
	Query        url.Values
	Header       http.Header
	Body         []byte
}

// Client calls the HTTP API of one cluster. Its functions are called from up to Parallel goroutines at a time.
type Client struct {
	// Send sends r, and passes the body of the response to read, unless that is nil. A status of 400 or above
	// is an error.
	Send func(ctx context.Context, r Request, read func(io.Reader) error) error
	// Retry calls try until it succeeds or is given up. All requests are idempotent.
	Retry func(ctx context.Context, try func() error) error
	// Progress, if not nil, is told of each further amount that is copied. A failed try is subtracted.
	Progress func(partitions, records, bytes int64)
	// Parallel is the number of partitions that are copied at a time.
	Parallel int
	// Partial has a backup end with a *LackError if only some services are in trouble. It needs admin.BackupView.Partial.
	Partial bool

	recent *recentChanges // of the backup that this copy of the client makes
}

// Report tells Progress of a further amount.
func (c *Client) Report(partitions, records, bytes int64) {
	if c.Progress != nil {
		c.Progress(partitions, records, bytes)
	}
}

// EachPartition calls do for all partitions of the services, until one fails.
func (c *Client) EachPartition(ctx context.Context, services []string, partitions int, do func(ctx context.Context, service string, p int) error) error {
	return c.eachPart(ctx, allParts(services, partitions), do)
}

func allParts(services []string, partitions int) (all []rounds.Part) {
	for _, service := range services {
		for p := range partitions {
			all = append(all, rounds.Part{Service: service, Partition: p})
		}
	}
	return all
}

func (c *Client) eachPart(ctx context.Context, parts []rounds.Part, do func(ctx context.Context, service string, p int) error) error {
	return parallel.For(ctx, len(parts), c.Parallel, func(ctx context.Context, i int) error {
		defer c.Report(1, 0, 0)
		return do(ctx, parts[i].Service, parts[i].Partition)
	})
}

func partitionPath(route, service string, p int) string {
	return route + "/" + segment(service) + "/" + strconv.Itoa(p)
}

// segment escapes s as one segment of a path. Dots are escaped too, since "." and ".." would name directories.
func segment(s string) string { return strings.ReplaceAll(url.PathEscape(s), ".", "%2E") }
