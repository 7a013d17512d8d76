package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// Listing is the JSON of kv keys and kv values.
type Listing struct {
	Complete bool       `json:"complete"`
	Missing  []int      `json:"missing"` // partitions
	Items    []listPart `json:"items"`
	Next     string     `json:"next,omitempty"` // the cursor, if --limit left keys out

	parts  map[partKey]int // where in Items
	sorted bool            // items keep their order, so a partition may have several parts
	count  int
	why    *cause // the node's reason for an incomplete listing, if it gave one
}

type partKey struct {
	partition int
	node      string
}

// listPart is what one node said of one partition. An item is a string, or an
// object with its base64 if it is not text.
type listPart struct {
	Partition int    `json:"partition"`
	Node      string `json:"node"`
	Items     []any  `json:"items"`
}

// listLine is one line of the API's answer: an item or, at the end, the verdict.
type listLine struct {
	Partition int     `json:"partition"`
	Node      string  `json:"node"`
	Key       *string `json:"key"`
	Value     *string `json:"value"`
	Encoding  string  `json:"encoding"`

	Complete *bool  `json:"complete"`
	Missing  []int  `json:"missing"`
	Next     string `json:"next"`
	Error    *cause `json:"error"`
}

// cause is the problem document in a listing's last line.
type cause struct {
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

func (a *app) kvList(f *kvFlags, what string) *cobra.Command {
	var page pageFlags
	cmd := &cobra.Command{
		Use:   what,
		Short: "List the " + what + " of a bucket, and where they were found",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.checkKey("any"); err != nil {
				return err
			}
			api, err := a.API()
			if err != nil {
				return err
			}
			query := f.query(api)
			query.Set("list", what)
			list := &Listing{Missing: []int{}, Items: []listPart{}, parts: map[partKey]int{}}
			list.sorted = slices.ContainsFunc([]string{"prefix", "limit", "cursor"}, cmd.Flags().Changed)
			if list.sorted {
				err = page.read(cmd, api, f.path(""), query, list)
			} else {
				err = list.read(cmd.Context(), api, f.path(""), query)
				slices.SortFunc(list.Items, func(x, y listPart) int {
					return cmp.Or(cmp.Compare(x.Partition, y.Partition), cmp.Compare(x.Node, y.Node))
				})
			}
			if err != nil {
				return err
			}
			if err := a.printListing(list, what); err != nil {
				return err
			}
			if list.Next != "" && list.Complete && !a.JSON() {
				a.Note("there are more keys: raise --limit, or add --cursor=%s", base.ShellWord(list.Next))
			}
			return list.verdict()
		},
	}
	f.addRead(cmd)
	if what == "keys" {
		page.add(cmd)
	}
	return cmd
}

// read adds the items of one response.
func (l *Listing) read(ctx context.Context, api *base.APIClient, path string, query url.Values) error {
	r := base.Request{Method: "GET", Path: path, Query: query}
	return api.Stream(ctx, r, func(res *http.Response) error {
		d := json.NewDecoder(res.Body)
		for {
			var line listLine
			if err := d.Decode(&line); err != nil {
				return fmt.Errorf("the list ends too early: %w", err)
			}
			if line.Complete != nil {
				l.Complete = *line.Complete
				l.Missing = append(l.Missing, line.Missing...)
				l.why = line.Error
				l.Next = line.Next
				return nil
			}
			l.add(&line)
		}
	})
}

// add puts an item with those of its partition and node.
func (l *Listing) add(line *listLine) {
	key := partKey{line.Partition, line.Node}
	i, ok := l.parts[key]
	if !ok || l.sorted && i != len(l.Items)-1 {
		i = len(l.Items)
		l.parts[key] = i
		l.Items = append(l.Items, listPart{Partition: line.Partition, Node: line.Node, Items: []any{}})
	}
	var item any
	switch text := cmp.Or(line.Key, line.Value); {
	case text == nil:
		return
	case line.Encoding != "":
		item = map[string]string{line.Encoding: *text}
	default:
		item = *text
	}
	l.count++
	l.Items[i].Items = append(l.Items[i].Items, item)
}

func (a *app) printListing(list *Listing, what string) error {
	if a.JSON() {
		return a.PrintJSON(list)
	}
	var rows base.Rows
	for _, part := range list.Items {
		for _, item := range part.Items {
			text, ok := item.(string)
			if !ok { // an object, as in JSON
				b, err := json.Marshal(item)
				if err != nil {
					return err
				}
				text = string(b)
			}
			rows.Add(part.Partition, part.Node, text)
		}
	}
	return base.PrintTable(a.Out, "PARTITION NODE "+strings.ToUpper(strings.TrimSuffix(what, "s")), rows)
}

// verdict is a failure if parts are missing.
func (l *Listing) verdict() error {
	if l.Complete {
		return nil
	}
	text := "the list is not complete"
	if len(l.Missing) > 0 {
		text += fmt.Sprintf(": partitions %s are missing", strings.Trim(fmt.Sprint(l.Missing), "[]"))
	}
	f := &base.Failure{Code: base.ExitFailed, Hint: "list again when ringcore cluster status is healthy"}
	if why := l.why; why != nil {
		text += ": " + strings.TrimPrefix(why.Detail, why.Code+": ")
		if why.Code == wire.Deadline.String() {
			f.Code = base.ExitTimeout
			f.Hint = "allow more time with --timeout"
		}
	}
	f.Err = errors.New(text)
	return f
}

// keysPerPage is the largest page that a node returns.
const keysPerPage = 10000

// pageFlags select a sorted part of a bucket's keys.
type pageFlags struct {
	prefix, cursor string
	limit          int
}

func (p *pageFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.prefix, "prefix", "", "only keys that begin with this, sorted")
	cmd.Flags().IntVar(&p.limit, "limit", 0, "at most this many keys, the first in sorted order")
	cmd.Flags().StringVar(&p.cursor, "cursor", "", "continue where a listing with --limit ended")
	cmd.Example = "  ringcore kv keys --prefix user: --limit 20"
}

// read adds pages to list until the limit, the last key, or a page that is incomplete.
func (p *pageFlags) read(cmd *cobra.Command, api *base.APIClient, path string, query url.Values, list *Listing) error {
	if cmd.Flags().Changed("limit") && p.limit < 1 {
		return base.Usagef("pass for example --limit 100, or no --limit for all keys", "the limit is %d", p.limit)
	}
	query.Set("prefix", p.prefix)
	list.Next = p.cursor
	for {
		n := keysPerPage
		if p.limit > 0 {
			n = min(n, p.limit-list.count)
		}
		query.Set("limit", strconv.Itoa(n))
		if list.Next != "" {
			query.Set("cursor", list.Next)
		}
		err := list.read(cmd.Context(), api, path, query)
		if err != nil || !list.Complete || list.Next == "" || p.limit > 0 && list.count >= p.limit {
			return err
		}
	}
}
