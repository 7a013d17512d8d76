package data

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// propNames are a bucket's properties, in the order in which they are shown.
var propNames = []string{"r", "w", "pr", "pw", "sloppy", "siblings", "exact"}

// foreignProps are properties of other stores, and what there is in their place.
var foreignProps = map[string]string{
	"n":               "n is the same for all data of a service; for the cluster it is ringcore cluster set replicas",
	"n_val":           "n is the same for all data of a service; for the cluster it is ringcore cluster set replicas",
	"allow_mult":      "that is siblings=true here",
	"last_write_wins": "the last write wins unless siblings=true",
	"consistent":      "that is exact=true here",
	"dw":              "a write is on disk wherever it counts: w is enough",
	"ttl":             "a value has a time to live of its own: kv put --ttl, EX and EXPIRE over RESP, Expires in Go",
}

func (a *app) bucketCommand() *cobra.Command {
	return base.Group("bucket", "Manage bucket properties: mode, quorums and siblings",
		a.Watchable(a.bucketList()), a.Watchable(a.bucketGet()), a.bucketSet(), a.Watchable(a.bucketUsage()))
}

func (a *app) bucketList() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the buckets with custom properties",
		Long: `List the buckets with custom properties. Buckets need not be created; all others use the defaults.
For the buckets that have keys, see ringcore bucket usage.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return base.Show(cmd.Context(), a.App, "/v1/buckets", func(buckets []admin.BucketView) error {
				exact, err := a.exactByDefault(cmd.Context())
				if err != nil {
					return err
				}
				var rows base.Rows
				for _, b := range buckets {
					rows = append(rows, append([]string{b.Bucket}, propValues(b.BucketProps, exact)...))
				}
				return base.PrintTable(a.Out, "BUCKET "+strings.ToUpper(strings.Join(propNames, " ")), rows)
			})
		},
	}
}

func (a *app) bucketGet() *cobra.Command {
	return &cobra.Command{
		Use:               "get BUCKET",
		Short:             "Show a bucket's properties",
		ValidArgsFunction: a.completeBucket,
		RunE: func(cmd *cobra.Command, args []string) error {
			return base.Show(cmd.Context(), a.App, "/v1/buckets/"+base.Segment(args[0]), func(props wire.BucketProps) error {
				return a.printProps(cmd.Context(), props)
			})
		},
	}
}

func (a *app) bucketSet() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "set BUCKET NAME=VALUE ...",
		Short: "Change the given properties of a bucket",
		Long: `Change the given properties of a bucket. They apply to later requests that do not override them.

  r, w      replicas that a read or write waits for: a number, one, quorum, all or default
  pr, pw    how many of them must be primaries
  sloppy    whether fallbacks count: true, false or default
  siblings  true: keep concurrent values; false: the last write wins, and the next write to a key
            replaces all its siblings
  exact     true: linearizable, through each partition's leader; false: a quorum bucket; default: as
            the cluster was created. siblings=true or sloppy=true makes a quorum bucket`,
		Example:           "  ringcore bucket set carts siblings=true w=all\n  ringcore bucket set carts w=default",
		Args:              cobra.MinimumNArgs(2),
		ValidArgsFunction: a.completeBucket,
		RunE: func(cmd *cobra.Command, args []string) error {
			change, err := propChange(args[1:])
			if err != nil {
				return err
			}
			return a.setBucket(cmd.Context(), args[0], change, yes)
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask before turning siblings off")
	return cmd
}

// setBucket changes a bucket. It asks before it takes siblings away: what has been written
// concurrently is lost with the next write.
func (a *app) setBucket(ctx context.Context, bucket string, change map[string]any, yes bool) error {
	exact, err := a.exactByDefault(ctx)
	if err != nil {
		return err
	}
	var props wire.BucketProps
	path := "/v1/buckets/" + base.Segment(bucket)
	if change["siblings"] == false && !yes {
		if err := a.Get(ctx, path, nil, &props); err != nil {
			return err
		}
		if props.Siblings && !a.confirm(ctx, "The next write to a key of bucket %q drops its other values. Go on? [y/N] ", bucket) {
			return base.Usagef("pass --yes if concurrent values need not be kept", "giving up the siblings of bucket %q was not confirmed", bucket)
		}
	}
	if err := a.Call(ctx, "PUT", path, change, &props); err != nil {
		return err
	}
	said := "bucket " + bucket + ":"
	for i, value := range propValues(props, exact) {
		said += " " + propNames[i] + "=" + value
	}
	return a.Done(said, props)
}

// propChange is the change that NAME=VALUE arguments ask for. The node knows the values;
// here numbers and words become JSON.
func propChange(args []string) (map[string]any, error) {
	change := map[string]any{}
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok || name == "" || value == "" {
			return nil, base.Usagef("write for example siblings=true", "%q is not NAME=VALUE", arg)
		}
		if !slices.Contains(propNames, name) {
			return nil, base.Usagef(propHint(name), "unknown property %q", name)
		}
		var v any
		if json.Unmarshal([]byte(value), &v) != nil {
			v = value
		}
		change[name] = v
	}
	return change, nil
}

// propHint says what name was probably meant to be, and which properties there are.
func propHint(name string) string {
	if hint, known := foreignProps[name]; known {
		return hint
	}
	hint := "the properties are " + strings.Join(propNames, ", ")
	if near := base.Nearest(name, propNames); near != "" && len(name) > 2 { // two letters are near to any of one
		hint = "did you mean " + near + "? " + hint
	}
	return hint
}

// exactByDefault asks for the cluster's default mode of buckets.
func (a *app) exactByDefault(ctx context.Context) (bool, error) {
	var view admin.RingView
	err := a.Get(ctx, "/v1/ring", nil, &view)
	return view.ExactBuckets, err
}

func (a *app) printProps(ctx context.Context, props wire.BucketProps) error {
	exact, err := a.exactByDefault(ctx)
	if err != nil {
		return err
	}
	var rows base.Rows
	for i, value := range propValues(props, exact) {
		rows.Add(propNames[i], value)
	}
	return base.PrintTable(a.Out, "PROPERTY VALUE", rows)
}

// propValues are the values of propNames.
func propValues(p wire.BucketProps, exactByDefault bool) []string {
	sloppy := "default"
	if p.Sloppy != wire.SwitchDefault {
		sloppy = fmt.Sprint(p.Sloppy == wire.SwitchOn)
	}
	return []string{p.R.String(), p.W.String(), p.PR.String(), p.PW.String(), sloppy, fmt.Sprint(p.Siblings), fmt.Sprint(p.IsExact(exactByDefault))}
}

// completeBucket completes the name of a bucket, then its properties.
func (a *app) completeBucket(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	switch name, _, valued := strings.Cut(word, "="); {
	case len(args) == 0:
		return a.BucketNames(cmd), cobra.ShellCompDirectiveNoFileComp
	case cmd.Name() != "set":
		return nil, cobra.ShellCompDirectiveNoFileComp
	case valued && (name == "sloppy" || name == "siblings" || name == "exact"):
		return []string{name + "=true", name + "=false"}, cobra.ShellCompDirectiveNoFileComp
	case valued:
		return []string{name + "=one", name + "=quorum", name + "=all", name + "=default"}, cobra.ShellCompDirectiveNoFileComp
	}
	var props []string
	for _, name := range propNames {
		props = append(props, name+"=")
	}
	return props, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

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
