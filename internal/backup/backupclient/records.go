package backupclient

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/ringcore/ringcore/admin"
)

// FoldRequest reads a partition of a ring whose size is of, where it differs from the hash tree known.
func FoldRequest(service string, partition, of int, known []byte) Request {
	return Request{Method: http.MethodPost, Path: partitionPath("/v1/backup", service, partition), Query: ringSize(of), Body: known}
}

// ClosedFoldRequest is FoldRequest for a service that a restore has closed.
func ClosedFoldRequest(service string, partition, of int) Request {
	return Request{Method: http.MethodGet, Path: partitionPath("/v1/restore", service, partition), Query: ringSize(of)}
}

// RestoreRequest stores records from a partition of a ring whose size is of, with new stamps. The caller sets the body.
func RestoreRequest(service string, partition, of int) Request {
	return postRecords(partitionPath("/v1/restore", service, partition), ringSize(of), nil)
}

// ImportRequest stores the records in a stream of package rounds, with the stamps that they have.
func ImportRequest(archiveID string, stream []byte) Request {
	return postRecords("/v1/standby/import/records", url.Values{"archive": {archiveID}}, stream)
}

// MergeRequest has a service merge the versions of each key in blocks. It stores nothing.
func MergeRequest(service string, blocks []byte) Request {
	return postRecords("/v1/merge/"+segment(service), nil, blocks)
}

func postRecords(path string, query url.Values, body []byte) Request {
	return Request{Method: http.MethodPost, Path: path, Query: query, Header: http.Header{"Content-Type": {admin.RecordBlocks}}, Body: body}
}

func ringSize(partitions int) url.Values { return url.Values{"of": {strconv.Itoa(partitions)}} }
