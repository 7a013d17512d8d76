package data

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

func (a *app) explainCommand() *cobra.Command {
	var f base.AddressFlags
	var record string
	cmd := &cobra.Command{
		Use:   "explain KEY",
		Short: "Show where a key belongs, and what each replica holds",
		Long: "Show where a key belongs, and what each replica holds. Equal versions have the same number.\n" +
			"Unlike a read, this repairs nothing.",
		Example: "  ringcore explain user:42 --bucket carts\n  ringcore explain kitchen --service chat",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := (&kvFlags{bucket: f.Bucket}).checkKey(args[0]); err != nil && !f.Custom() {
				return err
			}
			query := f.Query(cmd, args[0])
			if record != "" {
				query.Set("record", record)
			}
			var x admin.ExplainView
			if err := a.Get(cmd.Context(), "/v1/explain", query, &x); err != nil {
				return err
			}
			if err := f.CheckAnswer(x.Service); err != nil {
				return err
			}
			return a.Print(x, func() error { return a.printExplanation(x) })
		},
	}
	f.Register(cmd)
	cmd.Flags().StringVar(&record, "record", "", "key under which the service stores the record, if that is not KEY")
	return cmd
}

func (a *app) printExplanation(x admin.ExplainView) error {
	verdict := base.StyleYellow
	if x.Agree {
		verdict = base.StyleGreen
	}
	if err := base.PrintStyled(a.Out, verdict, x.Verdict, "\n"); err != nil {
		return err
	}
	bucket := strconv.Quote(x.Bucket)
	for i, value := range propValues(x.Props, x.Exact) {
		if value != "default" && value != "false" {
			bucket += " " + propNames[i] + "=" + value
		}
	}
	var nodes []string
	for _, e := range x.Preflist {
		if e.For != "" {
			e.Node += " (fallback for " + e.For + ")"
		}
		nodes = append(nodes, e.Node)
	}
	if x.Service != "" {
		fmt.Fprintf(a.Out, "service    %s\nrecord     %q\n", x.Service, x.Record)
	}
	fmt.Fprintf(a.Out, "key        %q\nbucket     %s\nhash       %s\npartition  %d, at epoch %d\nrouted to  %s\n",
		x.Key, bucket, x.Hash, x.Partition, x.Epoch, base.Dash(strings.Join(nodes, ", ")))
	if x.Exact {
		fmt.Fprintf(a.Out, "leader     %s\n", leaderText(&x))
	}
	fmt.Fprintln(a.Out)
	return base.PrintTable(a.Out, "NODE SLOT STATE VERSION WRITTEN BY VALUE", copyRows(x.Copies), "BY")
}

// copyRows has one row per copy, or per sibling.
func copyRows(copies []admin.CopyView) (rows base.Rows) {
	var versions []string
	for _, c := range copies {
		version, written := "-", "-"
		if c.Version != "" {
			if !slices.Contains(versions, c.Version) {
				versions = append(versions, c.Version)
			}
			version = "#" + strconv.Itoa(slices.Index(versions, c.Version)+1)
		}
		if c.Written != nil {
			written = base.LocalTime(*c.Written)
		}
		for _, value := range copyValues(&c) {
			rows.Add(c.Node, base.SlotText(c.Slot, c.For), base.Dash(c.State), version, written, base.Dash(c.By), value)
		}
	}
	return rows
}

func copyValues(c *admin.CopyView) (values []string) {
	switch {
	case c.Error != "":
		return []string{"unknown: " + c.Error}
	case c.Deleted:
		return []string{"tombstone"}
	case len(c.Values) == 0:
		return []string{"none"}
	}
	for _, v := range c.Values {
		text := "0x" + v.Preview
		if v.Text {
			text = strconv.Quote(v.Preview)
		}
		if v.Cut {
			text = base.Size(int64(v.Bytes)) + ": " + text + "…"
		}
		if v.Expired {
			text += ", expired"
		} else if v.Expires != nil {
			text += ", expires " + base.LocalTime(*v.Expires)
		}
		values = append(values, text)
	}
	return values
}

// leaderText describes the leader of a key's partition.
func leaderText(x *admin.ExplainView) string {
	for _, c := range x.Copies {
		if g := c.Consensus; g != nil && c.Node == x.Leader {
			lease := "no lease: the next read asks a majority"
			if g.LeaseMS > 0 {
				lease = fmt.Sprintf("lease for %d ms", g.LeaseMS)
			}
			return fmt.Sprintf("%s, term %d, %s", c.Node, g.Term, lease)
		}
	}
	if slices.ContainsFunc(x.Copies, func(c admin.CopyView) bool { return c.For == "" && c.Error != "" }) {
		return "unknown: none of the replicas that answered"
	}
	return "none: one is elected when a request needs it"
}
