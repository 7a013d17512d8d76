package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/metadata/ring"
)

// maxSimulated bounds the nodes of a simulated cluster.
const maxSimulated = 1000

// simFlags are the flags of ring simulate.
type simFlags struct {
	nodes, partitions     int
	zones                 []string
	weights               []int
	ringFile, membersFile string
	changes               []simChange // in the order of the command line
	together              bool
}

// simChange is one change that is asked for, as on the command line.
type simChange struct{ kind, arg string }

func (c *simChange) String() string { return c.kind + " " + c.arg }

// changeFlag collects the changes of one kind among those of all kinds.
type changeFlag struct {
	kind string
	all  *[]simChange
}

func (f changeFlag) String() string { return "" }
func (f changeFlag) Type() string   { return "change" }

func (f changeFlag) Set(arg string) error {
	*f.all = append(*f.all, simChange{f.kind, arg})
	return nil
}

// Simulation is the JSON of ring simulate.
type Simulation struct {
	Partitions int        `json:"partitions"`
	Steps      []*simStep `json:"steps"`
}

func (a *app) ringSimulate() *cobra.Command {
	f := &simFlags{}
	cmd := &cobra.Command{
		Use:   "simulate",
		Short: "Show what changes would do, without a cluster",
		Long: `Show what changes would do, without a cluster: each node's share, what would move, and whether
replicas would be on distinct nodes and zones.

The starting point is --nodes nodes (n1, n2, ...) that joined one by one, or a real cluster saved
with "ringcore ring status -o json" and "ringcore cluster members -o json". Changes apply one after
another, or in one commit with --together. Without changes, it shows the moves that are still
pending.`,
		Example: "  ringcore ring simulate --nodes 5 --zones a,a,b,b,c --weights 1,1,2,1,1 --join 1 --leave n3\n" +
			"  ringcore ring simulate --ring ring.json --members members.json --replace n2:n6 --replicas 5",
		RunE: func(cmd *cobra.Command, _ []string) error { return a.simulate(f) },
	}
	fl := cmd.Flags()
	fl.IntVar(&f.nodes, "nodes", 3, "how many nodes")
	fl.StringSliceVar(&f.zones, "zones", nil, "zone of each node")
	fl.IntSliceVar(&f.weights, "weights", nil, "weight of each node")
	fl.IntVar(&f.partitions, "partitions", ring.DefaultPartitions, "how many partitions")
	fl.StringVar(&f.ringFile, "ring", "", "start from this saved ring (GET /v1/ring) instead of --nodes")
	fl.StringVar(&f.membersFile, "members", "", "with --ring: saved members (GET /v1/members), for ids, zones and weights")
	for _, c := range []struct{ kind, usage string }{
		{"join", "N nodes join, or one: NAME[:ZONE[:WEIGHT]]"},
		{"leave", "NAME leaves"},
		{"replace", "OLD:NEW, the new one takes the old one's slots"},
		{"set-weight", "NAME=WEIGHT"},
		{"set-zone", "NAME=ZONE"},
		{"replicas", "N replicas of each partition; before all changes it is how many there are at first (3)"},
	} {
		fl.Var(changeFlag{c.kind, &f.changes}, c.kind, c.usage)
	}
	fl.BoolVar(&f.together, "together", false, "all changes in one commit")
	return cmd
}

func (a *app) simulate(f *simFlags) error {
	sim, err := f.cluster()
	if err != nil {
		return err
	}
	commits := [][]simChange{f.changes}
	if !f.together && len(f.changes) > 0 {
		commits = slices.Collect(slices.Chunk(f.changes, 1))
	}
	result := Simulation{Partitions: len(sim.lists)}
	for _, changes := range commits {
		step, err := sim.commit(changes)
		if err != nil {
			return base.AsUsage(err)
		}
		result.Steps = append(result.Steps, step)
	}
	if a.JSON() {
		return a.PrintJSON(result)
	}
	for i, step := range result.Steps {
		if i > 0 {
			fmt.Fprintln(a.Out)
		}
		if err := a.printStep(step, result.Partitions); err != nil {
			return err
		}
	}
	return nil
}

// cluster is where the simulation begins. What --replicas says of it is no change.
func (f *simFlags) cluster() (*simulation, error) {
	if f.ringFile != "" {
		return f.saved()
	}
	replicas := ring.DefaultReplicas
	if len(f.changes) > 0 && f.changes[0].kind == "replicas" {
		n, err := number("replicas", f.changes[0].arg)
		if err != nil {
			return nil, err
		}
		replicas = n
		f.changes = f.changes[1:]
	}
	switch {
	case f.membersFile != "":
		return nil, base.Usagef("pass the ring too, with --ring", "--members belongs to a saved ring")
	case f.nodes < 1 || f.nodes > maxSimulated:
		return nil, base.Usagef("", "%d nodes: there can be 1 to %d", f.nodes, maxSimulated)
	case !ring.ValidPartitions(f.partitions):
		return nil, base.Usagef("", "%d partitions: it takes a power of two from %d to %d", f.partitions, ring.MinPartitions, ring.MaxPartitions)
	case replicas < 1 || replicas > ring.MaxReplicas:
		return nil, base.Usagef("", "%d replicas: there can be 1 to %d", replicas, ring.MaxReplicas)
	case len(f.zones) > 0 && len(f.zones) != f.nodes:
		return nil, base.Usagef("pass one for each node, such as --zones a,a,b", "%d zones for %d nodes", len(f.zones), f.nodes)
	case len(f.weights) > 0 && len(f.weights) != f.nodes:
		return nil, base.Usagef("pass one for each node, such as --weights 1,1,2", "%d weights for %d nodes", len(f.weights), f.nodes)
	}
	members := make([]ring.Claimant, f.nodes)
	for i := range members {
		members[i] = ring.Claimant{Node: ring.NodeID(fmt.Sprintf("n%d", i+1)), Weight: 1}
		if len(f.zones) > 0 {
			members[i].Zone = f.zones[i]
		}
		if len(f.weights) > 0 {
			if f.weights[i] < 1 || f.weights[i] > ring.MaxWeight {
				return nil, base.Usagef("", "weight %d of n%d: it can be 1 to %d", f.weights[i], i+1, ring.MaxWeight)
			}
			members[i].Weight = f.weights[i]
		}
	}
	return newSimulation(members, f.partitions, replicas), nil
}

// saved is a cluster of files. With ids, what is computed is what the cluster itself would
// compute; who is on the way out claims nothing.
func (f *simFlags) saved() (*simulation, error) {
	var view admin.RingView
	if err := base.ReadJSONFile(f.ringFile, &view); err != nil {
		return nil, err
	}
	s := &simulation{names: make(map[ring.NodeID]string), replicas: view.Replicas}
	ids := make(map[string]ring.NodeID)
	if f.membersFile != "" {
		if err := s.savedMembers(f.membersFile, ids); err != nil {
			return nil, err
		}
	}
	r, err := ringOf(&view)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.ringFile, err)
	}
	s.lists = r.Lists()
	for _, list := range s.lists {
		for i, name := range list {
			id, known := ids[string(name)]
			if !known && f.membersFile != "" {
				return nil, fmt.Errorf("%s: the ring has %s, and %s has no member of that name: save both at the same time", f.ringFile, name, f.membersFile)
			}
			if !known {
				id = name
				ids[string(name)] = id
				s.names[id] = string(name)
				s.members = append(s.members, ring.Claimant{Node: id, Weight: 1})
			}
			list[i] = id
		}
	}
	if view.Replicas < 1 || view.Replicas > ring.MaxReplicas {
		return nil, fmt.Errorf("%s: %d replicas: there can be 1 to %d", f.ringFile, view.Replicas, ring.MaxReplicas)
	}
	return s, nil
}

// savedMembers reads the members of a file, and notes the ids of their names.
func (s *simulation) savedMembers(file string, ids map[string]ring.NodeID) error {
	var members []admin.MemberView
	if err := base.ReadJSONFile(file, &members); err != nil {
		return err
	}
	for _, m := range members {
		if m.Status == "left" { // its name may be another's
			continue
		}
		id := ring.NodeID(m.ID)
		if _, twice := ids[m.Name]; twice || s.names[id] != "" {
			return fmt.Errorf("%s: member %q is there twice, or another has its id", file, m.Name)
		}
		ids[m.Name] = id
		s.names[id] = m.Name
		c := ring.Claimant{Node: id, Weight: m.Weight, Zone: m.Zone}
		switch m.Status {
		case "joining", "valid", "down":
			if m.Weight < 1 || m.Weight > ring.MaxWeight {
				return fmt.Errorf("%s: the weight of %s is %d: it can be 1 to %d", file, m.Name, m.Weight, ring.MaxWeight)
			}
			s.members = append(s.members, c)
		case "leaving", "exiting":
			s.leaving = append(s.leaving, c)
		default:
			return fmt.Errorf("%s: the status of %s is %q: members are joining, valid, down, leaving, exiting or left", file, m.Name, m.Status)
		}
	}
	return nil
}

func (a *app) printStep(s *simStep, q int) error {
	title := cmp.Or(strings.Join(s.Changes, ", "), "no change")
	fmt.Fprintf(a.Out, "%s: %d partitions with %d replicas\n\n", title, q, s.Replicas)
	var rows base.Rows
	for _, m := range s.Members {
		rows.Add(m.Name, base.Dash(m.Zone), m.Weight, changedTo(m.Owned, m.PendingOwned), changedTo(m.Slots, m.PendingSlots),
			fmt.Sprintf("%.1f%%", 100*m.Share), fmt.Sprintf("%.1f%%", 100*m.PendingShare), fmt.Sprintf("%.1f", m.Due))
	}
	if err := base.PrintTable(a.Out, "NAME ZONE WEIGHT OWNED SLOTS SHARE THEN DUE", rows); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "\n%d of %d slots move, the least possible is %d; %d of these are new replicas. %d swaps of slots, %d replicas dropped.\n",
		s.Moves, s.Places, s.Least, s.Adds, s.Swaps, s.Drops)
	fmt.Fprintf(a.Out, "Partitions not on distinct nodes: %s; not on distinct zones, as far as there are: %s.\n",
		changedTo(s.Violations.Now.Nodes, s.Violations.Then.Nodes), changedTo(s.Violations.Now.Zones, s.Violations.Then.Zones))
	for _, w := range s.Warnings {
		fmt.Fprintf(a.Out, "warning: %s\n", w)
	}
	if len(s.Transfers) == 0 {
		return nil
	}
	fmt.Fprintln(a.Out)
	rows = rows[:0]
	for _, t := range s.Transfers {
		rows.Add(t.Kind, base.Dash(t.From), base.Dash(t.To), t.Partitions)
	}
	return base.PrintTable(a.Out, "KIND FROM TO PARTITIONS", rows)
}

// changedTo is a number that stays, or the numbers before and after.
func changedTo(now, then int) string {
	if now == then {
		return strconv.Itoa(now)
	}
	return fmt.Sprintf("%d -> %d", now, then)
}
