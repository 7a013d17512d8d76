package observe

import (
	"archive/tar"
	"bytes"
	"testing"
)

// Earlier versions admitted members under any name.
func TestBundleStaysInItsFolder(t *testing.T) {
	var out bytes.Buffer
	b := &bundleWriter{tar: tar.NewWriter(&out), folder: "bundle"}
	b.add("../../n1/ready.json", nil)
	if h, err := tar.NewReader(&out).Next(); err != nil || h.Name != "bundle/n1/ready.json" {
		t.Errorf("%+v, %v", h, err)
	}
}
