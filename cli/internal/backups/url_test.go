package backups

import (
	"os"
	"runtime"
	"testing"
)

func TestMistypedURLIsNoDirectory(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("few of these are names there")
	}
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("old:/srv/x", 0o700); err != nil {
		t.Fatal(err)
	}
	opens := func(url string) bool {
		_, err := new(storeFlags).open(t.Context(), url)
		return err == nil
	}
	for _, url := range []string{
		" s3://b/x", "\ufeffs3://b/x", "\u00a0/backups", "/backups/x ", "/backups/x\r", `"s3://b/x"`, "s3//b/x", "/backups/s3://b/x",
		"host:/srv/x", "me@host:x", "remote:bucket/x", "nas1:/x", "host:", "10.0.0.5:7402", "[::1]:/x", "arn:aws:s3:::b",
		"~/backups", "$BACKUPS/x", "${BACKUPS}", `\\nas\backups`,
	} {
		if opens(url) {
			t.Errorf("%q is taken for a directory", url)
		}
	}
	for _, url := range []string{"x", "my backups/x", "b-2026-03-01T14:05:09+09:00", "/srv/host:x", "./host:/srv/x", "old:/srv/x", "~x y"} {
		if !opens(url) {
			t.Errorf("%q is refused", url)
		}
	}
}
