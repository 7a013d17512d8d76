package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testenv"
)

// A replica with a full disk still votes and grants leases. Writes that need it name the cause.
func TestExactBucketWithAFullDisk(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	disk := smallDisk(t, 48)
	n1 := startProcess(t, "n1", "--partitions", "8", "--buckets", "exact")
	n2 := startProcess(t, "n2", "--join", n1.addr)
	n3 := startProcess(t, "n3", "--join", n1.addr, "--data-dir", filepath.Join(disk, "n3"))
	settle(t, n1, n2, n3)
	answers := func(method, key string, class int, text string) {
		t.Helper()
		until(t, method+" "+key, func() error {
			if status, body, err := kvRequest(n2, method, key, "value"); err != nil || status/100 != class || !strings.Contains(body, text) {
				return fmt.Errorf("%d %s, %w", status, body, err)
			}
			return nil
		})
	}
	allAnswer := func(method, text string) {
		t.Helper()
		for i := range 32 {
			answers(method, fmt.Sprint("key", i), 2, text)
		}
	}
	free := ballast(t, disk, 0)
	n3.awaitCheck("disk", false)
	allAnswer(http.MethodPut, "")
	answers(http.MethodPut, "key0?w=3", 5, "the disk has")
	n1.kill()
	allAnswer(http.MethodGet, "value")
	answers(http.MethodPut, "key0", 5, "disk_full")
	allAnswer(http.MethodGet, "value")
	free()
	allAnswer(http.MethodPut, "")
}
