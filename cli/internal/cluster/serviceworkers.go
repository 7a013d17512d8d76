package cluster

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// serviceWorkers is what service workers shows.
type serviceWorkers struct {
	Workers  []admin.WorkerView   `json:"workers"`
	Unserved []admin.UnservedView `json:"unserved"`
}

func (a *app) serviceWorkers() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "workers SERVICE",
		Short: "List the workers that run a service's remote tasks, and the tasks that no worker asks for",
		Long: "A worker is listed until a minute after its last request. service pending shows which worker runs each try.\n" +
			"The table names five of a worker's tasks and queues, and counts the rest. -o json has them all.",
		Example: "  ringcore service workers media",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var view admin.ActivityView
			if err := a.Get(cmd.Context(), "/v1/activity/"+base.Segment(args[0]), nil, &view); err != nil {
				return err
			}
			a.NoteSilent(view.Silent)
			if a.JSON() {
				return a.PrintJSON(serviceWorkers{append([]admin.WorkerView{}, view.Workers...), append([]admin.UnservedView{}, view.Unserved...)})
			}
			return a.printWorkers(args[0], &view)
		},
	}
	return a.Watchable(cmd)
}

// namesShown keeps a table readable, since a worker may have hundreds of queues.
const namesShown = 5

func word(text string) string { return base.Dash(base.Printable(text, "")) }

func someOf(names []string) string {
	if len(names) > namesShown {
		return fmt.Sprintf("%s,+%d", word(strings.Join(names[:namesShown], ",")), len(names)-namesShown)
	}
	return word(strings.Join(names, ","))
}

func (a *app) printWorkers(service string, view *admin.ActivityView) error {
	var workers, unserved base.Rows
	for _, w := range view.Workers {
		slots := "-"
		if w.Slots > 0 {
			slots = fmt.Sprint(w.Slots)
		}
		workers.Add(word(w.Name), word(w.Address), someOf(w.Tasks), someOf(w.Queues), w.Running, slots, base.LocalTime(w.LastSeen))
	}
	for _, u := range view.Unserved {
		unserved.Add(word(u.Task), word(u.Queue), u.Waiting, base.LocalTime(u.Since))
	}
	if len(workers) == 0 {
		a.Note("no worker has asked for a task of %s in the last minute", service)
	}
	err := base.PrintTable(a.Out, "WORKER ADDRESS TASKS QUEUES RUNNING SLOTS LAST-SEEN", workers, "ADDRESS")
	if err != nil || len(unserved) == 0 {
		return err
	}
	fmt.Fprintln(a.Out)
	return base.PrintTable(a.Out, "UNSERVED-TASK QUEUE WAITING SINCE", unserved)
}
