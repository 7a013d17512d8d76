package main

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
)

func (a *app) explainCommand() *cobra.Command {
	f := &kvFlags{}
	cmd := &cobra.Command{
		Use:   "explain KEY",
		Short: "Show where a key belongs, and what each replica holds",
		Long: "Show where a key belongs, and what each replica holds. Equal versions have the same number.\n" +
			"Unlike a read, this repairs nothing.",
		Example: "  ringcore explain user:42 --bucket carts",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.checkKey(args[0]); err != nil {
				return err
			}
			query := url.Values{"bucket": {f.bucket}, "key": {args[0]}}
			return show(cmd.Context(), a, "/v1/explain?"+query.Encode(), a.printExplanation)
		},
	}
	cmd.Flags().StringVarP(&f.bucket, "bucket", "b", "default", "bucket")
	return cmd
}

func (a *app) printExplanation(x admin.ExplainView) error {
	verdict := styleYellow
	if x.Agree {
		verdict = styleGreen
	}
	if err := printStyled(a.out, verdict, x.Verdict, "\n"); err != nil {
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
	fmt.Fprintf(a.out, "key        %q\nbucket     %s\nhash       %s\npartition  %d, at epoch %d\nrouted to  %s\n",
		x.Key, bucket, x.Hash, x.Partition, x.Epoch, dash(strings.Join(nodes, ", ")))
	if x.Exact {
		fmt.Fprintf(a.out, "leader     %s\n", leaderText(&x))
	}
	fmt.Fprintln(a.out)
	return printTable(a.out, "NODE SLOT STATE VERSION WRITTEN BY VALUE", copyRows(x.Copies), "BY")
}

// copyRows has one row per copy, or per sibling.
func copyRows(copies []admin.CopyView) (rows [][]string) {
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
			written = localTime(*c.Written)
		}
		for _, value := range copyValues(&c) {
			rows = append(rows, []string{c.Node, slotText(c.Slot, c.For), dash(c.State), version, written, dash(c.By), value})
		}
	}
	return rows
}

func slotText(slot int, fallbackFor string) string {
	switch {
	case fallbackFor != "":
		return "for:" + fallbackFor
	case slot < 0:
		return "-"
	}
	return strconv.Itoa(slot)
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
			text = size(int64(v.Bytes)) + ": " + text + "…"
		}
		if v.Expired {
			text += ", expired"
		} else if v.Expires != nil {
			text += ", expires " + localTime(*v.Expires)
		}
		values = append(values, text)
	}
	return values
}

func localTime(t time.Time) string { return t.Local().Format(time.DateTime) }
