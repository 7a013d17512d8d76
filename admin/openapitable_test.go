package admin

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/kv/kvline"
	"github.com/ringcore/ringcore/internal/services/keyview"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The table from which admin/openapi.json and docs/reference/http.md are made: for each route with an
// `about`, what goes in and what comes out. The shapes are the Go types themselves, the words
// their comments. A route that is not here, or no longer there, fails TestOpenAPIIsCurrent.

// chapter is a section of docs/reference/http.md, and a tag in openapi.json.
type chapter struct {
	name, about string
	operations  []operation
}

// operation is one method of one path.
type operation struct {
	route   string  // method and path, as in the routing table
	about   string  // more than the routing table says
	params  []param // beside those of the query, which are in package request
	body    *content
	needs   []string // fields of the body that must be there
	replies []reply
}

// param is a value beside the body. Those in braces in the path need no entry, unless there
// is something to say of them.
type param struct {
	in, name, about string
	must            bool
	of              any // a value of its type; text if nil
}

// content is what a body or an answer holds: a media type, and for JSON a value of its type.
// Of a stream, each item is of one of the types.
type content struct {
	media  string
	types  []any
	stream bool
}

// reply is an answer other than a problem document, which every operation may give.
type reply struct {
	status  int
	about   string
	content *content
	headers []param
}

func sends(of any) *content                    { return &content{media: "application/json", types: []any{of}} }
func text(media string) *content               { return &content{media: media} }
func streams(media string, of ...any) *content { return &content{media, of, true} }

// gives is the usual answer: 200 with one of the types.
func gives(of ...any) []reply {
	return []reply{{200, "Done.", &content{media: "application/json", types: of}, nil}}
}

func header(name, about string) param { return param{in: "header", name: name, about: about} }

// The shapes of package kv's answers, which are its own.
type (
	// KVPong is the answer to GET /v1/ping.
	KVPong struct {
		Partition ring.Partition `json:"partition"`
		Index     string         `json:"index"`   // of the partition: a 160-bit number in decimal
		Node      string         `json:"node"`    // name of the node that has answered
		NodeID    string         `json:"node_id"` // its id
	}

	// KVItem is a line of a listing: a key, or a value. The last line is a KVEnd.
	KVItem struct {
		Partition ring.Partition `json:"partition"`
		Node      string         `json:"node"`               // that has delivered it
		Key       string         `json:"key,omitempty"`      // of list=keys
		Value     string         `json:"value,omitempty"`    // of list=values
		Encoding  string         `json:"encoding,omitempty"` // base64 if the key or value is no UTF-8 text
	}

	// KVEnd is the last line of a listing.
	KVEnd struct {
		Complete bool             `json:"complete"`
		Missing  []ring.Partition `json:"missing"`         // partitions of which not enough replicas answered
		Next     string           `json:"next,omitempty"`  // the cursor of the next page, if there is one
		Error    *Problem         `json:"error,omitempty"` // what ended the listing before its time
	}

	// KVLine is a line of an export: a key with all that it holds. `ringcore kv import` reads it.
	KVLine struct {
		Bucket   kvText        `json:"bucket"`
		Key      kvText        `json:"key"`
		Value    *kvText       `json:"value,omitempty"`
		Expires  time.Time     `json:"expires,omitzero"`
		Siblings []KVLineValue `json:"siblings,omitempty"` // in the place of a value: all of them, the newest first
	}

	// KVLineValue is one of several values of a key.
	KVLineValue struct {
		Value   kvText    `json:"value"`
		Expires time.Time `json:"expires,omitzero"`
	}

	// KVBytes stands where text would, for bytes that are none.
	KVBytes struct {
		Base64 []byte `json:"base64"`
	}
	kvText string // or KVBytes

	// KVCleared is the answer to DELETE /v1/kv/{bucket}. A problem document of it has these fields too.
	KVCleared struct {
		Complete   bool             `json:"complete"`
		Missing    []ring.Partition `json:"missing"` // partitions that could not be listed
		Deleted    int              `json:"deleted"`
		Failed     int              `json:"failed"`           // keys that could not be deleted
		FailedKeys []KVKey          `json:"failed_keys"`      // the first of those
		Reason     string           `json:"reason,omitempty"` // of the first failure
	}

	// KVKey is a key as JSON can carry it.
	KVKey struct {
		Key      string `json:"key"`
		Encoding string `json:"encoding,omitempty"` // base64 if the key is no UTF-8 text
	}

	// Problem is every error's document (RFC 9457). Code is stable and for programs, the rest is for people.
	Problem struct {
		Type   string      `json:"type"` // urn:ringcore:problem: and the code
		Title  string      `json:"title"`
		Status int         `json:"status"`
		Code   problemCode `json:"code"`             // see errors.md
		Detail string      `json:"detail,omitempty"` // what happened, this time
		Hint   string      `json:"hint,omitempty"`   // what to do about it
	}

	// problemCode is a name of wire's table, or one of HTTP's own; there may be more in newer versions.
	problemCode string

	// RingEvent says that the ring, or other metadata, has changed: `event: ring`.
	RingEvent struct {
		Epoch uint64 `json:"epoch"`
	}

	// MemberEvent says that a member came, went or has another status: `event: member`.
	MemberEvent struct {
		Name   string `json:"name"`
		ID     string `json:"id"`
		Status string `json:"status"` // joining, valid, leaving, exiting, down or left
	}

	// TransferEvent says that a transfer has begun or ended: `event: transfer`.
	TransferEvent struct {
		Session   string         `json:"session"`
		Phase     string         `json:"phase"` // begun, committed or aborted
		Partition ring.Partition `json:"partition"`
		Kind      string         `json:"kind"` // move, swap, add or drop
	}
)

// causal is the header of a causal context.
func causal(about string) param { return header("X-Ringcore-Context", about) }

// seen are the headers of an answer about a value.
var seen = []param{causal("the causal context of what was read"), header("ETag", "the same, in quotes")}

var valueType = header("X-Ringcore-Type", "`hash` if the body is a hash, as a JSON object of its fields")

// object are the answers that carry a value.
func object(about string) []reply {
	return []reply{
		{200, about, text("application/octet-stream"), append(slices.Clone(seen), header("Expires", "when the value expires, if it does"), valueType)},
		{300, "Several values, written at the same time. A PUT with the context replaces them all.", sends([][]byte{}), seen},
	}
}

func chapters() []chapter {
	return []chapter{
		{"Keys and buckets", "The key/value store. A bucket and a key are one segment of the path each and may hold any bytes, percent-encoded, slashes too (`%2F`); " +
			"keys have up to 64 KiB, values up to 8 MiB. Defaults come from the bucket's properties.", kvOperations()},
		{"Services", "The methods of your own services; [Writing a service](../services/guide.md#http) is the guide. A key is the rest of the path: any bytes, percent-encoded. " +
			"Arguments have up to 8 MiB.", serviceOperations()},
		{"Workers", "The routes by which workers fetch and finish the tries of remote tasks. They need the role worker on the service. Any node will do for any " +
			"request: repeat it after 503, 504 or a lost answer, if possible at another node.", workOperations()},
		{"Cluster", "Members, ownership and topology changes. Changes are staged, shown as a plan and committed; `\"commit\":true` makes one at once.", clusterOperations()},
		{"Transfers and repair", "Handoff progress and limits, and repair on demand.", transferOperations()},
		{"Backup and restore", "The routes behind `ringcore backup` and `ringcore restore`. Records travel in blocks, see formats.md.", backupOperations()},
		{"Standby", "The role of a cluster, and the routes behind `ringcore standby`; see disaster-recovery.md.", standbyOperations()},
		{"Users", "Who may use a secure cluster. A request carries `Authorization: Bearer TOKEN` or a client certificate; security.md has the roles.", userOperations()},
		{"Node", "The node that is asked, and what it sees of the others.", nodeOperations()},
	}
}

func workOperations() []operation {
	return []operation{
		{
			route: pollRoute, body: sends(work.Poll{}), needs: []string{"worker", "tasks"},
			about: "It waits for 10 seconds, and may take 16. Names have 1 to 255 bytes. A poll lists up to 256 tasks and 1,024 queues, and has up to 64 KiB.",
			replies: []reply{
				{200, "Tries, which the worker must now run and report on, or tasks that it asks for in vain.", sends(work.Assignment{}), nil},
				{204, "There was no try, or free is 0.", nil, nil},
			},
		},
		{
			route: reportRoute, body: sends(work.Reports{}), needs: []string{"handle"}, replies: gives(work.Rulings{}),
			about: "Send one every 2 seconds for each running try, and repeat the last until the verdict is done. " +
				"A try fails after 30 seconds without one, or after its task's WorkerTimeout. A result has up to 1 MiB.",
		},
		{
			route: commandRoute, body: sends(work.Command{}), needs: []string{"handle", "number", "command"}, replies: gives(work.Receipt{}),
			about: "Send one command of a try at a time. Its arguments have up to 1 MiB.",
		},
	}
}

func kvOperations() []operation {
	return []operation{
		{
			route: "GET /v1/kv/{bucket}/{key}", about: "`Range` is ignored: the answer is the whole value.",
			params:  []param{header("If-None-Match", "ETags: 304 if the value is still that of one of them"), header("If-Match", "ETags: 412 if it is not")},
			replies: append(object("The value."), reply{304, "The value is still that of If-None-Match.", nil, seen}),
		},
		{
			route: "PUT /v1/kv/{bucket}/{key}", body: text("application/octet-stream"),
			params: []param{
				causal("causal context of a read; its values are replaced"), valueType,
				header("If-None-Match", "`*`: only if there is no value; ETags: only if it is none of these"), header("If-Match", "`*`: only if there is a value; ETags: only if it is still one of these"),
			},
			replies: []reply{{204, "Written. A condition that does not hold is 412 with the code condition_not_met.", nil, nil}},
		},
		{
			route: "DELETE /v1/kv/{bucket}/{key}", params: []param{
				causal("causal context of a read; only its values are deleted"),
				header("If-None-Match", "as for PUT"), header("If-Match", "as for PUT"),
			},
			replies: object("The value that was deleted."),
		},
		{
			route:   "GET /v1/kv/{bucket}",
			replies: []reply{{200, "A line for each item, the last one says whether that is all.", streams("application/x-ndjson", KVItem{}, KVEnd{}), nil}},
		},
		{
			route: "POST /v1/import", body: text("application/x-ndjson"), replies: gives(kvline.Imported{}),
			about: "Each line is a KVLine. All go into that bucket, whatever the lines name. A key's last line counts. One invalid line refuses all; after any other error some may have been put.",
		},
		{route: "DELETE /v1/kv/{bucket}", replies: gives(KVCleared{})},
		{route: "GET /v1/buckets", replies: gives([]BucketView{})},
		{route: "GET /v1/buckets/{bucket}", replies: gives(wire.BucketProps{})},
		{route: "PUT /v1/buckets/{bucket}", body: sends(wire.BucketChange{}), replies: gives(wire.BucketProps{})},
		{route: "GET /v1/ping", replies: gives(KVPong{})},
		{route: "GET /v1/preflist", replies: gives([]PreflistEntry{})},
		{route: "GET /v1/explain", replies: gives(ExplainView{})},
	}
}

func serviceOperations() []operation {
	anyJSON := []reply{{200, "The method's reply.", text("application/json"), nil}}
	return []operation{
		{route: "GET /v1/services/{service}", replies: gives(ServiceAPI{})},
		{route: "GET /v1/services/{service}/openapi.json", replies: []reply{{200, "OpenAPI 3.1.", text("application/json"), nil}}},
		{
			route: "POST /v1/services/{service}/{method}/{key}", body: text("application/json"), replies: anyJSON,
			params: []param{header("Idempotency-Key", "up to 255 bytes: a repeat of the command gets its first reply, and does not run again; another request gets 400 with the reason idempotency_key_reused")},
		},
		{
			route: "GET /v1/services/{service}/{method}/{key}", replies: anyJSON,
			params: []param{
				header("Accept", "with text/event-stream the query is followed: each reply is the data of one event"),
				header("Last-Event-ID", "resumes a stream, which has an event for each entry of a map"),
			},
		},
		{route: "POST /v1/services/{service}/{method}", body: text("application/json"), replies: anyJSON},
		{route: "GET /v1/activity/{service}", replies: gives(ActivityView{})},
		{route: "GET /v1/state/{service}", about: "No code of the service runs.", replies: gives(keyview.StoredKey{})},
		{route: "GET /v1/pending/{service}", about: "A limit over 100 may read them all.", replies: gives(DeferredView{})},
		{route: "GET /v1/parked/{service}", replies: gives(DeferredView{})},
		{route: "POST /v1/parked/{service}/retry", body: sends(UnparkRequest{}), replies: gives(Unparked{})},
		{route: "POST /v1/parked/{service}/drop", body: sends(UnparkRequest{}), replies: gives(Unparked{})},
		{route: "DELETE /v1/state/{service}", replies: gives(purged{})},
		{route: "POST /v1/migrate/{service}", body: sends(MigrateRequest{}), replies: gives(MigrationView{})},
		{route: "POST /v1/pending/{service}/pause", replies: gives(PauseView{})},
		{route: "POST /v1/pending/{service}/resume", replies: gives(PauseView{})},
		{route: "POST /v1/pending/{service}/park", body: sends(WithdrawRequest{}), replies: gives(Withdrawn{})},
		{route: "POST /v1/pending/{service}/drop", body: sends(WithdrawRequest{}), replies: gives(Withdrawn{})},
	}
}

func clusterOperations() []operation {
	return []operation{
		{route: "GET /v1/cluster/status", replies: gives(StatusView{})},
		{route: "GET /v1/members", replies: gives([]MemberView{})},
		{
			route: "GET /v1/ring", params: []param{header("If-None-Match", "the ETag of an earlier answer")},
			replies: []reply{
				{200, "Done.", sends(RingView{}), []param{header("ETag", "the epoch, in quotes")}},
				{304, "The epoch is still the one in If-None-Match.", nil, []param{header("ETag", "the epoch, in quotes")}},
			},
		},
		{route: "GET /v1/services", replies: gives([]ServiceView{})},
		{route: "GET /v1/capabilities", replies: gives([]CapabilityView{})},
		{route: "GET /v1/capabilities/stored", replies: gives(StoredWorkView{})},
		{route: "GET /v1/cluster/plan", replies: gives(PlanView{})},
		{route: "POST /v1/cluster/rotate-gossip-key", body: sends(rotateRequest{}), replies: gives(committed{})},
		{route: "POST /v1/cluster/commit", body: sends(commitRequest{}), needs: []string{"plan"}, about: "A stale hash is a conflict.", replies: gives(committed{})},
		{route: "DELETE /v1/cluster/plan", replies: gives(cleared{})},
		{route: "POST /v1/cluster/init", about: "Refused unless all seeds answer and none has a cluster.", replies: gives(InitView{})},
		{route: "POST /v1/cluster/join", body: sends(JoinRequest{}), needs: []string{"seed"}, replies: gives(committed{}, staged{})},
		{route: "POST /v1/cluster/leave", body: sends(ChangeRequest{}), needs: []string{"node"}, replies: gives(committed{}, staged{})},
		{route: "POST /v1/cluster/down", body: sends(ChangeRequest{}), needs: []string{"node"}, replies: gives(committed{}, staged{})},
		{route: "POST /v1/cluster/replace", body: sends(ChangeRequest{}), needs: []string{"old", "new"}, replies: gives(committed{}, staged{})},
		{route: "POST /v1/cluster/force-remove", body: sends(ChangeRequest{}), needs: []string{"node"}, replies: gives(committed{}, staged{})},
		{route: "POST /v1/cluster/force-replace", body: sends(ChangeRequest{}), needs: []string{"old", "new"}, replies: gives(committed{}, staged{})},
		{route: "POST /v1/cluster/remove-service", body: sends(ChangeRequest{}), needs: []string{"service"}, replies: gives(committed{}, staged{})},
		{route: "POST /v1/cluster/set", body: sends(ChangeRequest{}), about: "One of: a node's weight or zone, the cluster's replicas.", replies: gives(committed{}, staged{})},
		{
			route: "GET /v1/events", about: "A slow reader is disconnected, and should reload its state when it reconnects.",
			replies: []reply{{200, "An event's name is ring, member, transfer or progress, its data one line of JSON.", streams("text/event-stream", RingEvent{}, MemberEvent{}, TransferEvent{}, ChangeProgress{}), nil}},
		},
	}
}

func transferOperations() []operation {
	return []operation{
		{route: "GET /v1/transfers", replies: gives(TransfersView{})},
		{route: "POST /v1/transfers/abort", body: sends(AbortRequest{}), needs: []string{"session"}, replies: gives(committed{})},
		{route: "GET /v1/transfers/limits", replies: gives(LimitsView{})},
		{route: "POST /v1/transfers/limits", body: sends(LimitsRequest{}), about: "A rate of -1 is no limit; 0 is refused.", replies: gives(LimitsView{})},
		{
			route: "POST /v1/repair", body: sends(RepairRequest{}),
			replies: []reply{{202, "Begun. GET /v1/repairs tells how it goes.", sends(RepairStarted{}), nil}},
		},
		{route: "GET /v1/cluster/losses", replies: gives(LossesView{})},
		{route: "POST /v1/cluster/accept-loss", body: sends(AcceptLossRequest{}), needs: []string{"id"}, replies: gives(LossesView{})},
		{route: "GET /v1/repairs", replies: gives(RepairsView{})},
	}
}

func backupOperations() []operation {
	type (
		roundsHead   rounds.Head
		roundRequest rounds.Request
	)
	return []operation{
		{route: "GET /v1/backup", replies: gives(BackupView{})},
		{
			route: "POST /v1/backup/{service}/{partition}", body: text("application/octet-stream"),
			replies: []reply{{200, "First the leaves of the hash tree, then the records in the order of their keys. The last block is the end, or an error.", text(RecordBlocks), nil}},
		},
		{
			route:   "GET /v1/export/{partition}",
			replies: []reply{{200, "A line for each key, then the end. Between them may be blank ones.", streams("application/x-ndjson", KVLine{}, ExportEnd{}), nil}},
		},
		{
			route: "POST /v1/restore/{service}/{partition}", body: text(RecordBlocks),
			replies: []reply{{200, "All are durable on a majority of their replicas.", sends(Restored{}), nil}},
		},
		{route: "GET /v1/rounds", replies: gives(roundsHead{})},
		{
			route: "POST /v1/rounds", body: sends(roundRequest{}),
			replies: []reply{{200, "The head, the records by partition, and the round with its cursor. The last block is the end, or an error.", text(RecordBlocks), nil}},
		},
		{route: "POST /v1/rounds/end", body: sends(rounds.Cursor{}), replies: gives(roundsEnded{})},
		{route: "POST /v1/rounds/failed", body: sends(rounds.Failure{}), replies: gives(failureNoted{})},
		{route: "GET /v1/base/{service}/{partition}", replies: []reply{{200, "As a round, without a cursor.", text(RecordBlocks), nil}}},
	}
}

func standbyOperations() []operation {
	return []operation{
		{route: "GET /v1/standby", replies: gives(StandbyView{})},
		{route: "POST /v1/standby/demote", body: sends(demoteRequest{}), replies: gives(StandbyView{})},
		{route: "POST /v1/standby/promote", body: sends(PromoteRequest{}), replies: gives(StandbyView{})},
		{route: "POST /v1/standby/supersede", body: sends(SupersedeRequest{}), needs: []string{"archive", "by"}, replies: gives(StandbyView{})},
		{route: "POST /v1/standby/import/begin", body: sends(ImportRequest{}), replies: gives(StandbyView{})},
		{
			route: "POST /v1/standby/import/records", body: text(RecordBlocks),
			replies: []reply{{200, "All are durable on a majority of their replicas.", sends(Restored{}), nil}},
		},
		{route: "POST /v1/standby/import/end", body: sends(ImportEnd{}), replies: gives(StandbyView{})},
		{route: "POST /v1/restore/begin", body: sends(RestoreRequest{}), replies: gives(StandbyView{})},
		{route: "GET /v1/restore/{service}/{partition}", replies: []reply{{200, "The records, as for a backup.", text(RecordBlocks), nil}}},
		{route: "POST /v1/restore/end", body: sends(RestoreRequest{}), replies: gives(StandbyView{})},
		{route: "POST /v1/merge/{service}", body: text(RecordBlocks), replies: []reply{{200, "The merged records, tombstones included.", text(RecordBlocks), nil}}},
	}
}

func userOperations() []operation {
	return []operation{
		{route: "GET /v1/users", replies: gives([]UserView{})},
		{route: "POST /v1/users", body: sends(UserRequest{}), needs: []string{"name", "role"}, replies: gives(UserToken{})},
		{route: "POST /v1/users/{name}/rotate", replies: gives(UserToken{})},
		{route: "DELETE /v1/users/{name}", replies: gives(UserRemoved{})},
		{route: "GET /v1/backup/users", replies: gives(BackupUsers{})},
		{route: "POST /v1/restore/users", body: sends(UsersToRestore{}), needs: []string{"users"}, replies: gives(RestoredUsers{})},
		{route: "GET /v1/session", replies: gives(SessionView{})},
		{route: "POST /v1/session", about: "The cookie is valid at this node for 12 hours, and ends with the token.", replies: gives(SessionView{})},
		{route: "DELETE /v1/session", replies: []reply{{204, "Logged out.", nil, nil}}},
	}
}

func nodeOperations() []operation {
	return []operation{
		{
			route: "GET /", params: []param{header("Accept", "with text/html comes the console")},
			replies: []reply{{200, "The console, or a list of what there is.", text("text/plain"), nil}},
		},
		{route: "GET /livez", replies: []reply{{200, "ok", text("text/plain"), nil}}},
		{
			route: "GET /readyz", replies: []reply{
				{200, "This node serves.", sends(readiness{}), nil}, {503, "It does not; the checks say why.", sends(readiness{}), nil},
			},
		},
		{route: "GET /metrics", about: "They are listed in metrics.md.", replies: []reply{{200, "In Prometheus's text format.", text("text/plain"), nil}}},
		{route: "GET /v1/openapi.json", replies: []reply{{200, "OpenAPI 3.1.", text("application/json"), nil}}},
		{route: "GET /v1/load", replies: gives(LoadView{})},
		{route: "GET /v1/vnodes", replies: gives(VnodesView{})},
		{route: "GET /v1/cluster/events", about: "Only administrators see the events about users.", replies: gives(EventLogView{})},
		{route: "GET /v1/history", replies: gives(HistoryView{})},
		{route: "GET /v1/traffic", about: "Limited to the buckets that the user may read.", replies: gives(TrafficView{})},
		{route: "GET /v1/usage", about: "Limited to the buckets that the user may read. It reads data, so do not poll it.", replies: gives(UsageView{})},
		{route: "GET /v1/nodes/{node}/log", replies: gives(NodeLogView{})},
		{route: "POST /v1/nodes/{node}/drain", replies: gives(drained{})},
		{route: "POST /v1/nodes/{node}/resume", replies: gives(drained{})},
		{
			route: "GET /v1/watch", about: "A position that is no longer kept gives 410 position_gone.",
			params:  []param{header("Last-Event-ID", "as from, which it overrides")},
			replies: []reply{{200, "Each event is named change, its id is a position, its data one line of JSON.", streams("text/event-stream", KeyChange{}), nil}},
		},
		{
			route: "GET /v1/logs", params: []param{header("Last-Event-ID", "the id of the last entry that was seen")},
			replies: []reply{{200, "Each event is named log, its id is the entry's seq, its data one line of JSON.", streams("text/event-stream", LogEntry{}), nil}},
		},
		{route: "POST /v1/node/drain", body: sends(DrainRequest{}), replies: gives(drained{})},
		{route: "POST /v1/node/resume", body: sends(DrainRequest{}), replies: gives(drained{})},
		{route: "GET /debug/pprof/", about: "For administrators; without security, only on loopback and not through a proxy.", replies: []reply{{200, "A page.", text("text/html"), nil}}},
	}
}
