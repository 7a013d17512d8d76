package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// Restorable is a row of restore --list: a backup, or the moments of an archive that share a base and have no gap.
type Restorable struct {
	URL     string    `json:"url"`
	Kind    string    `json:"kind"` // full, incremental or archive
	Cluster string    `json:"cluster_id"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
	Records int64     `json:"records"` // of the backup itself; of an archive, those of the base and each change since
	Bytes   int64     `json:"bytes"`
	Whole   bool      `json:"whole"` // it has no part of a transaction

	BaseRecords int64 `json:"base_records,omitempty"` // of an archive: those of the base alone
	AtLeast     bool  `json:"at_least,omitempty"`     // of an older archive: not all changes were counted

	Lacks []lack.Lack `json:"lacks,omitempty"` // the services that it does not have whole, as of To
}

// list is restore --list: of the backup or archive in folder, or else of those directly below it.
func (a *app) list(ctx context.Context, folder store.Folder) error {
	all, err := a.restorable(ctx, folder)
	if errors.Is(err, backup.ErrNoBackup) {
		if below, listErr := a.restorableBelow(ctx, folder); listErr != nil || len(below) > 0 {
			all = below
			err = listErr
		}
	}
	if err != nil && len(all) == 0 {
		return err
	}
	if len(all) == 0 {
		a.Note("nothing can be restored yet: no base of the archive is complete")
	}
	var rows base.Rows
	for _, r := range all {
		a.noteTorn(r.URL, r.Whole)
		a.noteLacks(r.URL+" as of "+base.LocalTime(r.To), r.Lacks)
		from, to := r.From, r.To
		if r.Kind == "archive" { // so that --at takes them as printed
			from = nextSecond(from)
			to = nextSecond(to)
		}
		var records any = r.Records
		if r.AtLeast {
			records = fmt.Sprintf("%d+", r.Records)
		}
		rows.Add(r.URL, r.Kind, base.LocalTime(from), base.LocalTime(to), records, base.Size(r.Bytes))
	}
	return cmp.Or(a.Table(append([]Restorable{}, all...), "URL KIND FROM TO RECORDS BYTES", rows), err)
}

func nextSecond(t time.Time) time.Time { return t.Add(time.Second - 1).Truncate(time.Second) }

func (a *app) restorable(ctx context.Context, folder store.Folder) ([]Restorable, error) {
	ar, err := archive.Open(ctx, folder)
	if errors.Is(err, fs.ErrNotExist) {
		chain, err := backup.OpenFolder(ctx, folder)
		if err == nil {
			err = chain.CheckPresent()
		}
		if err != nil {
			return nil, err
		}
		s := chain.Newest()
		r := Restorable{URL: folder.String(), Kind: "full", Cluster: s.ClusterID, From: s.Begun, To: s.Begun, Whole: s.Whole, Lacks: s.Lacks}
		r.Records, r.Bytes = s.Size()
		if s.Base != nil {
			r.Kind = "incremental"
		}
		return []Restorable{r}, nil
	} else if err != nil {
		return nil, err
	}
	return a.restorableMoments(ctx, ar)
}

// restorableBelow lists the subfolders, and notes those that cannot be restored.
func (a *app) restorableBelow(ctx context.Context, folder store.Folder) (all []Restorable, _ error) {
	names, err := folder.Subfolders(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		found, err := a.restorable(ctx, folder.At(name))
		if ctx.Err() != nil {
			return nil, ctx.Err()
		} else if err != nil && !isEmpty(ctx, folder.At(name)) {
			a.Note("%v", err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// isEmpty reports whether folder is known to have no file.
func isEmpty(ctx context.Context, folder store.Folder) bool {
	empty, _ := folder.Empty(ctx) // false after an error
	return empty
}

// Moment is a row of restore --list --at: a segment of an archive.
type Moment struct {
	Segment uint64    `json:"segment"`
	Time    time.Time `json:"time"`
	Records int64     `json:"records"` // written or deleted since the segment before
	Bytes   int64     `json:"bytes"`
	Chosen  bool      `json:"chosen,omitempty"` // a restore with this --at ends here
}

// momentsAround is how many segments restore --list --at shows on each side.
const momentsAround = 10

// listAround shows the segments around at, among which a mass deletion stands out.
func (a *app) listAround(ctx context.Context, ar *archive.Archive, at time.Time) error {
	plan, err := ar.Plan(ctx, at)
	if err != nil {
		return err
	}
	if _, err := ar.PlanAt(ctx, at, nil); err != nil {
		a.Note("note: %v", err)
	}
	a.noteLacks("that moment", lacksAt(plan.To))
	var all []Moment
	var rows base.Rows
	chosen := plan.To.Number
	for n := max(chosen, plan.From.Number+momentsAround) - momentsAround; n <= chosen+momentsAround; n++ {
		h, err := ar.Head(ctx, n)
		if errors.Is(err, fs.ErrNotExist) && n > chosen {
			break
		} else if err != nil {
			return err
		}
		all = append(all, Moment{Segment: n, Time: h.Fixed, Records: h.Records, Bytes: h.Bytes, Chosen: n == chosen})
		rows.Add(fmt.Sprint(n), momentText(h.Fixed), h.Records, base.Size(h.Bytes), base.Mark(n == chosen))
	}
	return a.Table(all, "SEGMENT TIME CHANGES BYTES CHOSEN", rows)
}
