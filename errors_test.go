package ringcore_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A service returns errors by the root package's names, and its callers match them by the client's.
func TestErrorNamesMatchTheClient(t *testing.T) {
	declaration := regexp.MustCompile(`(?m)^\t((?:Err|Code)\w+) .*= .*?wire\.(\w+)`)
	codesIn := func(file string) map[string]string {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		codes := map[string]string{}
		for _, m := range declaration.FindAllStringSubmatch(string(source), -1) {
			codes[m[1]] = m[2]
		}
		return codes
	}
	root := codesIn("errors.go")
	if diff := cmp.Diff(root, codesIn("client/errors.go")); diff != "" || len(root) < 20 {
		t.Errorf("%d names (-ringcore +client):\n%s", len(root), diff)
	}
}
