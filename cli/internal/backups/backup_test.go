package backups

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/vnodes/backup"
)

func TestBackupLeavesOutNoService(t *testing.T) {
	const why = "service counter is not running on n1"
	kv := admin.BackupService{Name: "kv", Replicas: 3}
	missing := &admin.BackupView{Services: []admin.BackupService{{Name: "counter", Unavailable: why}, kv}}
	older := &admin.BackupView{Services: []admin.BackupService{kv}}
	newer := []admin.MemberView{{Name: "n2", Capabilities: []string{"plan=1", "services:0", "services:run:counter:1", "services:run:kv:0"}}}
	for name, c := range map[string]struct {
		view    *admin.BackupView
		members []admin.MemberView
		only    []string
		want    string
	}{
		"not running":                 {missing, nil, nil, why},
		"not running, and not chosen": {missing, nil, []string{"kv"}, "<nil> 1"},
		"unknown to an older node":    {older, newer, nil, "n2 has service counter"},
		"unknown, and not chosen":     {older, newer, []string{"kv"}, "<nil> 1"},
	} {
		chosen, err := (&backupFlags{services: c.only}).backedUp(c.view, c.members)
		if got := fmt.Sprint(err, len(chosen)); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
	set := &backup.Set{Manifest: backup.Manifest{Services: []backup.Service{{Name: "counter"}}}}
	if _, err := new(backupFlags).restored(set, missing); err == nil || !strings.Contains(err.Error(), why) {
		t.Errorf("restore: %v", err)
	}
}

func TestUnfinishedKeepsTheHintOfARefusedUser(t *testing.T) {
	refused := base.Refusal(&http.Response{StatusCode: http.StatusForbidden}, []byte(`{"code":"forbidden","detail":"no","hint":"ask an administrator"}`))
	if f, _ := errors.AsType[*base.Failure](unfinished("no backup was made", refused, "try again")); f.Hint != "ask an administrator" {
		t.Errorf("the hint is %q", f.Hint)
	}
}

func TestFailingSpoolIsNotBlamedOnTheBucket(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	t.Setenv("TMPDIR", missing)
	t.Setenv("TMP", missing) // on Windows
	err := store.Folder{Store: new(store.Spool)}.WriteFile(t.Context(), "x", []byte("x"))
	if f, _ := errors.AsType[*base.Failure](unfinished("nothing was restored", err, "")); !strings.Contains(f.Hint, "TMPDIR") {
		t.Errorf("the hint is %q", f.Hint)
	}
}
