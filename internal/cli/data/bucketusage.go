package data

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/cli/base"
)

func (a *app) bucketUsage() *cobra.Command {
	return &cobra.Command{
		Use:   "usage",
		Short: "List the buckets that have keys, with their sizes",
		Long:  "List the buckets that have keys, with the size of one copy. ~ marks an estimate.\nThis reads from every partition.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var v admin.UsageView
			if err := a.Get(cmd.Context(), "/v1/usage", nil, &v); err != nil {
				return err
			}
			if err := a.printUsage(&v); err != nil || v.Complete {
				return err
			}
			return base.Failf(base.ExitFailed, "see ringcore cluster status", "some partitions could not be read")
		},
	}
}

func (a *app) printUsage(v *admin.UsageView) error {
	var rows base.Rows
	for _, b := range v.Buckets {
		about := ""
		if b.Estimated {
			about = "~"
		}
		rows.Add(b.Bucket, about+strconv.FormatInt(b.Keys, 10), about+base.Size(b.Bytes))
	}
	return a.Table(v, "BUCKET KEYS SIZE", rows)
}
