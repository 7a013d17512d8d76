package taskcall

import (
	"fmt"
	"strings"

	"github.com/ringcore/ringcore/internal/services/txstate"
)

// CopyWarning is the kind of the warning that Policy.WarningOfCopy words.
const CopyWarning = "task_option_ignored"

// WarningOfCopy returns the text of a warning if the task is started with other options than p has; else "". A field
// that is zero does not count, since callers may declare a task by its service and name alone.
func (p *Policy) WarningOfCopy(started txstate.TaskOptions) string {
	var ignored []string
	if started.Timeout != 0 && started.Timeout != p.Timeout {
		ignored = append(ignored, "Timeout")
	}
	if started.Heartbeat != 0 && started.Heartbeat != p.Heartbeat {
		ignored = append(ignored, "Heartbeat")
	}
	if started.WorkerTimeout != 0 && started.WorkerTimeout != p.WorkerTimeout {
		ignored = append(ignored, "WorkerTimeout")
	}
	if retry := Retry(started.Retry); retry != (Retry{}) && retry != p.Retry {
		ignored = append(ignored, "Retry")
	}
	if started.AtMostOnce && !p.AtMostOnce {
		ignored = append(ignored, "AtMostOnce")
	}
	if len(ignored) == 0 {
		return ""
	}
	return fmt.Sprintf("the task %q was started from a copy with another %s, which has no effect: a task runs as the service lists it. "+
		"Pass a Timeout, Heartbeat or Retry to the task's With. For other fields, declare a second task with another Name", p.Name, strings.Join(ignored, " and "))
}
