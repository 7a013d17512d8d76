package access

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
)

func (a *app) userCommand() *cobra.Command {
	return base.Group("user", "Manage the users of a secure cluster and their tokens",
		a.userAdd(), a.userList(), a.userRotate(), a.userRemove())
}

// userNameArg accepts one argument that can be a user's name.
var userNameArg = cobra.MatchAll(cobra.ExactArgs(1), func(_ *cobra.Command, args []string) error {
	return auth.CheckName(args[0])
})

func (a *app) userAdd() *cobra.Command {
	var req admin.UserRequest
	cmd := &cobra.Command{
		Use:   "add NAME --role read|write|admin|worker",
		Short: "Add a user and print its token, once",
		Long: `Add a user and print its token. The cluster stores only a hash, so the token cannot be shown again.

  read   get and list keys, run queries, see status and metrics
  write  also put and delete keys and run commands
  admin  also change buckets' properties, the cluster and its users

With --bucket or --service the role holds only for those, and an admin cannot change the cluster or its users.`,
		Example: "  ringcore user add shop --role write --bucket carts --bucket orders >shop.token\n  ringcore user add ops --role admin",
		Args:    userNameArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Name = args[0]
			if req.Role == "" {
				return base.Usagef("pass --role read, write, admin or worker", "user %s needs a role", req.Name)
			}
			grant := auth.Grant{Role: auth.Role(req.Role), Buckets: req.Buckets, Services: req.Services}
			if err := grant.Check(); err != nil { // here too: JSON would change names that are not UTF-8
				return base.Usagef("see ringcore user add --help", "%w", err)
			}
			a.noteUnknownServices(cmd.Context(), req.Services)
			return base.Hinted(a.printNewToken(cmd.Context(), "/v1/users", req), wire.Conflict,
				"ringcore user rotate "+req.Name+" replaces its token; to change its role, remove the user and add it again")
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.Role, "role", "", "read, write, admin or worker (required)")
	f.StringArrayVar(&req.Buckets, "bucket", nil, "limit the role to this bucket; may be repeated")
	f.StringArrayVar(&req.Services, "service", nil, "limit the role to this service; may be repeated")
	return cmd
}

func (a *app) userRotate() *cobra.Command {
	return &cobra.Command{
		Use:   "rotate NAME",
		Short: "Replace a user's token and print the new one, once",
		Long:  "Replace a user's token and print the new one. The old token stops working at once, also on open connections.",
		Args:  userNameArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := a.printNewToken(cmd.Context(), "/v1/users/"+args[0]+"/rotate", struct{}{})
			return base.Hinted(err, wire.NotFound, "ringcore user list shows the users")
		},
	}
}

// noteUnknownServices warns of what may be a typing error. A user may well be added before its service.
func (a *app) noteUnknownServices(ctx context.Context, names []string) {
	var known []admin.ServiceView
	if api, err := a.API(); len(names) == 0 || err != nil || api.Get(ctx, "/v1/services", nil, &known) != nil {
		return // the next request reports that
	}
	for _, name := range names {
		if !slices.ContainsFunc(known, func(s admin.ServiceView) bool { return s.Name == name }) {
			a.Note("note: the cluster has no service %q yet; ringcore service list shows those that it has", name)
		}
	}
}

// printNewToken posts a request that makes a token. Only the token goes to stdout.
func (a *app) printNewToken(ctx context.Context, path string, req any) error {
	api, err := a.API()
	if err != nil {
		return err
	}
	var made admin.UserToken
	if err := api.Post(ctx, path, req, &made); err != nil {
		return err
	}
	a.Note("Store this token of %s now: it is not shown again.", made.Name)
	if strings.HasPrefix(api.Endpoints[0], "http://") {
		a.Note("note: this node serves plain HTTP without credentials; users restrict access once all nodes run with --certs-dir and without --insecure")
	}
	return a.Done(made.Token, made)
}

func (a *app) userList() *cobra.Command {
	return base.ShowCommand(a.App, "list", "List the users that have a token",
		"List the users that have a token. Client certificates are made offline, so the cluster cannot list them.", "/v1/users", func(users []admin.UserView) error {
			var rows base.Rows
			for _, u := range users {
				buckets := strings.Join(u.Buckets, ",")
				services := strings.Join(u.Services, ",")
				unnamed := "-"
				if buckets == "" && services == "" {
					unnamed = "(all)"
				}
				rows.Add(u.Name, u.Role, cmp.Or(buckets, unnamed), cmp.Or(services, unnamed), u.Issued.Format(time.RFC3339))
			}
			return base.PrintTable(a.Out, "NAME ROLE BUCKETS SERVICES ISSUED", rows, "ISSUED")
		})
}

func (a *app) userRemove() *cobra.Command {
	return &cobra.Command{
		Use:   "remove NAME",
		Short: "Revoke a user's token and client certificates",
		Long: "Revoke a user's token and the client certificates of that name, also on open connections. The name need not be\n" +
			"in ringcore user list. A certificate made more than a minute after the removal is accepted again.",
		Args: userNameArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			var removed admin.UserRemoved
			if err := a.Call(cmd.Context(), http.MethodDelete, "/v1/users/"+args[0], struct{}{}, &removed); err != nil {
				return err
			}
			if !removed.HadToken {
				a.Note("note: no user %s had a token; if you expected one, see ringcore user list", removed.Name)
				return a.Done("revoked the certificates of "+removed.Name, removed)
			}
			return a.Done("removed user "+removed.Name+": its token and certificates are revoked", removed)
		},
	}
}
