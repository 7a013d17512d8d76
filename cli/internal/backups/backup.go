package backups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/services/unknownfields/origin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// backupFlags are the flags of backup and restore.
type backupFlags struct {
	services []string
	base     string
	parallel int
	merge    bool
	verify   bool
	list     bool
	at       string
	users    bool
	where    storeFlags
	follow   followFlags

	keys      restore.Keys
	paused    bool
	dryRun    bool
	announced bool // the restore has said what it will do

	acceptLoss bool
	lacks      []lack.Lack // what the backup or the restore goes on without
}

func (f *backupFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.services, "service", nil, "only these services; all by default")
	cmd.Flags().IntVar(&f.parallel, "parallel", 4, "partitions at a time")
	f.where.add(cmd)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if f.parallel < 1 || f.parallel > 64 {
			return base.Usagef("pass for example --parallel 4", "--parallel is %d, must be 1 to 64", f.parallel)
		}
		return nil
	}
}

// client copies records through api, and counts them in p.
func (f *backupFlags) client(api *base.APIClient, p *base.Progress) *backupclient.Client {
	return &backupclient.Client{Parallel: f.parallel, Retry: base.Retry, Send: (&endpoints{api: api}).send, Progress: countIn(p)}
}

// restorer returns a Restorer of the keys that the flags choose.
func (f *backupFlags) restorer(client *backupclient.Client) *restore.Restorer {
	r := restore.Into(client)
	r.Keys = f.keys
	return r
}

func countIn(p *base.Progress) func(steps, records, bytes int64) {
	return func(steps, records, bytes int64) {
		p.Done.Add(steps)
		p.Add(records, bytes)
	}
}

func (a *app) backupCommand() *cobra.Command {
	f := &backupFlags{}
	cmd := &cobra.Command{
		Use:   "backup URL",
		Short: "Back up the running cluster, once or continuously",
		Long: `Back up the records of all services, and the bucket properties, into a new folder. The backup contains
every write acknowledged before it began, no partial transaction, and each pending message exactly once.
It is valid only when it is complete. With --base it is incremental; keep it in the same parent folder as
its base, because a restore needs both. If a service cannot be read, the command backs up the others, names
what is lacking, and exits with status 1.

With --follow the command maintains an archive (a continuous backup) at URL until it is stopped. You can
restore any second of it, and a standby cluster can import it. After a restart, it resumes where it stopped.

` + urlHelp,
		Example: `  ringcore backup /backups/monday
  ringcore backup /backups/tuesday --base /backups/monday
  ringcore backup s3://backups/shop --follow --keep 168h --key-file backup.key`,
	}
	cmd.RunE = a.Connected(func(ctx context.Context, api *base.APIClient, args []string) error {
		if err := f.follow.check(cmd, &f.where); err != nil {
			return err
		}
		switch {
		case f.follow.end:
			return a.endArchive(ctx, api, args[0], f)
		case f.follow.on:
			return a.follow(ctx, api, args[0], f)
		}
		folder, err := f.where.open(ctx, args[0])
		if err != nil {
			return err
		}
		return a.backup(ctx, api, folder, f)
	})
	f.add(cmd)
	f.follow.add(cmd)
	cmd.Flags().StringVar(&f.base, "base", "", "make an incremental backup on top of this earlier one")
	cmd.Flags().BoolVar(&f.users, "users", false, "include the users and the hashes of their tokens")
	f.where.addWriting(cmd)
	return cmd
}

// Done is what backup and restore tell of themselves.
type Done struct {
	Dir     string        `json:"dir"`
	ID      string        `json:"id"`
	Base    *backup.Base  `json:"base,omitempty"`
	Begun   time.Time     `json:"begun"`             // of the backup: what was acknowledged before is in it
	Segment uint64        `json:"segment,omitempty"` // of an archive: the last that counts
	Whole   bool          `json:"whole"`             // it has no part of a transaction
	Records int64         `json:"records"`
	Bytes   int64         `json:"bytes"`
	Took    time.Duration `json:"-"`
	TookS   float64       `json:"seconds,omitempty"`
	Damaged string        `json:"damaged,omitempty"` // why it cannot be relied on

	Lacks []lack.Lack `json:"lacks,omitempty"` // the services that it does not have whole
}

// note gives d its figures.
func (d *Done) note(p *base.Progress) {
	d.Records = p.Records.Load()
	d.Bytes = p.Bytes.Load()
	d.Took = time.Since(p.Begun)
	d.TookS = d.Took.Seconds()
}

func (d *Done) String() string {
	return fmt.Sprintf("%d records, %s in %s (%s/s)", d.Records, base.Size(d.Bytes), d.Took.Round(time.Millisecond), base.Size(int64(float64(d.Bytes)/max(d.TookS, 1e-3))))
}

func (a *app) backup(ctx context.Context, api *base.APIClient, folder store.Folder, f *backupFlags) error {
	defer api.KeepConnections(f.parallel)()
	var view admin.BackupView
	if err := api.Get(ctx, "/v1/backup", nil, &view); err != nil {
		return err
	}
	api = bestSource(ctx, api, &view)
	f.leaveOutUnavailable(&view)
	m := backupclient.NewManifest(&view)
	m.Lacks = f.lacks
	members, err := api.Members(ctx)
	if err != nil {
		return err
	}
	if m.Services, err = f.backedUp(&view, members); err != nil {
		return err
	}
	if f.users {
		if m.Users, err = f.client(api, new(base.Progress)).Users(ctx); err != nil {
			return err
		}
	}
	base, err := f.openBase(ctx, &view)
	if err != nil {
		return err
	}
	m.Recipients = recipientsOf(folder)
	a.noteRecipients(m.Recipients, base)
	w, err := backup.CreateFolder(ctx, folder, m, base)
	if err != nil {
		return storeFailed(fmt.Errorf("begin the backup: %w", err))
	}
	if left := w.Leftovers(); len(left) > 0 {
		a.Note("backups to this folder were broken off, and left %v: they can be removed, unless another backup is running", left)
	}
	p := a.NewProgress("backup", len(m.Services)*m.Partitions)
	client := f.client(api, p)
	client.Partial = view.Partial && f.services == nil
	err = client.ReadPartitions(ctx, w, &m)
	p.End()
	if err == nil && view.Whole && f.services == nil {
		err = checkNoneStarted(ctx, client, &view)
	}
	var set *backup.Set
	if err == nil {
		set, err = w.Finish()
	}
	if err != nil {
		var now admin.BackupView
		aborted := w.Abort()
		if aborted == nil && api.Get(ctx, "/v1/backup", nil, &now) == nil && now.Partitions > view.Partitions {
			a.Note("the ring has been resized to %d partitions: the backup begins again", now.Partitions)
			return a.backup(ctx, api, folder, f)
		}
		if aborted == nil && errors.Is(err, errServiceStarted) {
			a.Note("%v: the backup begins again", err)
			return a.backup(ctx, api, folder, f)
		}
		if e, ok := errors.AsType[*backupclient.LackError](err); ok && aborted == nil && len(e.Lacks) < len(m.Services) {
			a.Note("%v: the backup begins again with the other services", e)
			f.lacks = append(f.lacks, e.Lacks...)
			return a.backup(ctx, api, folder, f)
		}
		return errors.Join(unfinished("no backup was made", err, "try again when ringcore cluster status is healthy and the disk has room"), aborted)
	}
	a.noteTorn(set.Dir, set.Whole)
	done := doneOf(set)
	done.note(p)
	if err := a.Done(done.String()+" in "+set.Dir, done); err != nil {
		return err
	}
	return incompleteBackup(set)
}

// noteTorn warns of a backup that is not whole.
func (a *app) noteTorn(url string, whole bool) {
	if !whole {
		a.Note("note: %s may hold a part of a transaction, and lack or repeat a message: the backup command or a node was of an older version", url)
	}
}

// serviceNames lists services for people.
func serviceNames(all []admin.BackupService) string { return strings.Join(namesOf(all), ", ") }

func namesOf(all []admin.BackupService) (names []string) {
	for _, s := range all {
		names = append(names, s.Name)
	}
	return names
}

// openBase opens the backup that an incremental one is to build on; nil if it is to be full.
func (f *backupFlags) openBase(ctx context.Context, view *admin.BackupView) (backup.Chain, error) {
	if f.base == "" {
		return nil, nil
	}
	folder, err := f.where.open(ctx, f.base)
	if err != nil {
		return nil, err
	}
	chain, err := backup.OpenFolder(ctx, folder)
	if err != nil {
		return nil, storeFailed(err)
	}
	b := chain.Newest()
	switch {
	case b.ClusterID != view.ClusterID:
		return nil, base.Failf(base.ExitRefused, "make a full backup, without --base", "%s is a backup of cluster %s, this is %s", f.base, b.ClusterID, view.ClusterID)
	case b.Partitions != view.Partitions:
		return nil, base.Failf(base.ExitRefused, "make a full backup, without --base",
			"%s is of a ring of %d partitions, this one has %d", f.base, b.Partitions, view.Partitions)
	}
	return chain, nil
}

// unfinished says of what could not be brought to its end why, and what to do.
func unfinished(what string, err error, hint string) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	code := base.ExitFailed
	if _, advice := storeAdvice(err); store.Failed(err) || errors.Is(err, store.ErrSpool) {
		hint = advice
	}
	if f, ok := errors.AsType[*base.Failure](err); ok {
		code = f.Code
		if p, ok := errors.AsType[*base.ProblemError](err); ok && (p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden) {
			hint = f.Hint // trying again does not help
		}
	}
	return base.Failf(code, hint, "%s: %w", what, err)
}

// backedUp returns the services that are to be backed up, if the node at the endpoint can read them all.
func (f *backupFlags) backedUp(view *admin.BackupView, members []admin.MemberView) (chosen []backup.Service, err error) {
	services := slices.Clone(view.Services)
	has := func(name string) bool {
		return slices.ContainsFunc(services, func(s admin.BackupService) bool { return s.Name == name })
	}
	// A node of an older version lists only its own services, but shows the others' inventories as capabilities.
	for _, m := range members {
		v, _ := (&metadata.Member{Caps: m.Capabilities}).Inventory()
		for _, name := range slices.Concat(slices.Sorted(maps.Keys(v.Running)), slices.Sorted(maps.Keys(v.Idle))) {
			if !has(name) {
				why := fmt.Sprintf("%s has service %s, which is not running on the node at --endpoint", m.Name, name)
				services = append(services, admin.BackupService{Name: name, Unavailable: why})
			}
		}
	}
	for _, name := range f.services {
		if !has(name) {
			return nil, base.Usagef("the cluster's services are "+serviceNames(services), "there is no service %q", name)
		}
	}
	for _, s := range services {
		if f.services != nil && !slices.Contains(f.services, s.Name) {
			continue
		}
		if f.leavesOut(s) {
			continue
		}
		if err := checkAvailable(s); err != nil {
			return nil, err
		}
		if s.UnknownFields == "" && s.Name != codec.Service {
			s.UnknownFields = origin.AfterUpgrade(members)
		}
		chosen = append(chosen, backup.Service{Name: s.Name, Replicas: s.Replicas, Paused: s.Paused, UnknownFields: s.UnknownFields})
	}
	return chosen, nil
}

// checkAvailable refuses a backup or restore of a service that too few nodes run.
func checkAvailable(s admin.BackupService) error {
	if s.Unavailable == "" {
		return nil
	}
	return &base.Failure{
		Code: base.ExitRefused, Err: errors.New(s.Unavailable),
		Hint: "run the service on all nodes (ringcore service list shows where it is missing), or choose other services with --service",
	}
}
