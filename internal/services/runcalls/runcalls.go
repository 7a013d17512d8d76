// Package runcalls is what a node knows of the deferred calls of workflow runs, so that operators can list and drop them.
//
// An item of a batch is a task only during a try. In between it waits in the records of its run, which package workflow
// lists for [ItemsQuery] and changes for [DropCommand]. The package does no I/O.
package runcalls

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/services/onetry"
)

// Methods of every service with workflows.
const (
	ItemsQuery  = "workflow.items"     // a coverage query, from a Filter to the Items of each run
	DropCommand = "workflow.drop-item" // takes an Address
	StatusQuery = "workflow.status"
	PastQuery   = "workflow.past"
	FindQuery   = "workflow.find" // a coverage query

	Answer = "workflow.answer"
	Child  = "workflow.child"
	Resume = "workflow.resume"
	Tried  = "workflow.tried"
	Pump   = "workflow.pump"
	Forget = "workflow.forget" // the ending of the name exempts it from the backlog

	Timeout = "workflow.timeout"
	Close   = "workflow.close"
	Purged  = "workflow.purged" // takes an Erased, within the command that purges the key

	Disown    = "workflow.disown"     // a parent's message to a child for which no retry will come
	DisownAll = "workflow.disown-all" // the parent's timer that sends those
)

// The endings of the methods that came with executions.
const (
	BeginSuffix = ".begin" // after a workflow's name
	OnlySuffix  = ".only"  // after the name of any method of a run
	ReplySuffix = ".reply" // after a request's name
)

// Every node offers these capabilities and the next, also if it has no workflows. If only services of workflows did, then
// beside a member without one, as in the rollout that adds or removes it, open runs would get no successors and no
// deadlines, and their cancels would not last. Package record says what each stands for.
const (
	RerunCapability   = "workflow-rerun"
	EventsCapability  = "workflow-events"
	TimeoutCapability = "workflow-timeout"
)

// ExecutionsCapability says that all members take requests and calls that name an execution, keep past runs, and obey StopOnCancel.
const ExecutionsCapability = "workflow-executions"

// BranchesCapability says that all members replay the branches of workflow.Go.
const BranchesCapability = "workflow-branches"

// LabelsCapability says that all members store the labels of runs, and search by them.
const LabelsCapability = "workflow-labels"

// NeedsExecutions reports whether a method of a service with workflows is one that came with that capability.
func NeedsExecutions(method string) bool {
	return method == Disown || method == DisownAll || strings.HasSuffix(method, BeginSuffix) || strings.HasSuffix(method, OnlySuffix)
}

// EndsMap has the time at which the key's last run has ended, and expires by itself. A purge leaves it, since signals for
// that run may still be under way.
const EndsMap = "workflow.ends"

// StepsMap has the journal of a run, unless that is packed into its header.
const StepsMap = "workflow.steps"

// EndsRun reports whether the call of that method stops or removes a run, or what is left of one.
func EndsRun(method string) bool { return method == Timeout || method == Close || method == Forget }

// Erased is what a purge has erased that other runs may wait for.
type Erased struct {
	Header  []byte            `json:"header,omitempty"`  // of the key's run, as it was stored
	Steps   [][]byte          `json:"steps,omitempty"`   // the values of its StepsMap
	Parents []json.RawMessage `json:"parents,omitempty"` // the field parent of each waiting or parked Child
}

// AddCall notes a call that the purge has erased.
func (e *Erased) AddCall(method, args []byte) {
	var start struct{ Parent json.RawMessage }
	if string(method) == Child && json.Unmarshal(args, &start) == nil && start.Parent != nil {
		e.Parents = append(e.Parents, start.Parent)
	}
}

// MovesRun reports whether a run would wait for ever without the call of that method. It is the run of the call's key,
// or for a Child its parent. Tasks and questions are not among these, since dropping one fails its step.
func MovesRun(method string) bool {
	return method == Answer || method == Child || method == Resume || method == Tried || method == Pump
}

// Filter selects items. An empty field selects all.
type Filter struct {
	Key   string          `json:"key,omitempty"`
	Task  string          `json:"task,omitempty"`
	IDs   map[string]bool `json:"ids,omitempty"`
	Limit int             `json:"limit"` // for each run

	Retrying bool `json:"retrying,omitzero"` // only the items that have been tried
}

// Items are the items of one run's batches that wait for their next try.
type Items struct {
	Earliest []Item `json:"earliest"`
	More     int    `json:"more,omitzero"`
}

// Item is an item that waits for its next try.
type Item struct {
	Address
	Task  string    `json:"task"`
	Args  []byte    `json:"args,omitempty"` // unless they are longer than MaxArgs
	Next  time.Time `json:"next"`
	Tries int       `json:"tries"`
	Error string    `json:"error"`

	Queued bool `json:"queued,omitzero"` // it is due, and waits behind other items of its group
}

// MaxArgs limits the arguments in a listing of calls, in bytes.
const MaxArgs = 4 << 10

// Address says where an item waits in its run. It changes with each try.
type Address struct {
	Batch string `json:"batch"` // the tag of its step: workflow.RUN.NUMBER, with the step's index in the lower 32 bits
	Index int    `json:"index"`
	Due   int64  `json:"due"`
}

// ID names the item for operators. It is the same during all tries, and between them.
func (a Address) ID() string {
	run, digits, _ := strings.Cut(strings.TrimPrefix(a.Batch, "workflow."), ".")
	number, _ := strconv.ParseUint(digits, 10, 64) // a tag always has one
	return fmt.Sprintf("%s-%d-%d", run, uint32(number)+1, a.Index)
}

// IdentifyTry returns the ID and the failed tries of the item whose running task will answer with that head.
func IdentifyTry(head []byte) (id string, tries int, ok bool) {
	try, ok := onetry.Parse(head)
	if !ok {
		return "", 0, false
	}
	batch, digits, _ := strings.Cut(string(try.Tag), "/")
	index, err := strconv.Atoi(digits)
	return Address{Batch: batch, Index: index}.ID(), try.Attempt - 1, err == nil
}
