package backups

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// misreadings are the texts that can name a directory, but were almost certainly meant as something else. A backup
// there would succeed, on the machine that it is to protect.
var misreadings = []struct {
	form *regexp.Regexp
	why  string
}{
	{regexp.MustCompile(`^[\s\pZ\pC]|[\s\pZ\pC]$`), "begins or ends with a blank or an invisible character"},
	{regexp.MustCompile(`^["'‘’“”<]`), "begins with a quotation mark"},
	{regexp.MustCompile(`^(~[\w.-]*(/|$)|\$[({A-Za-z_]|%\w+%)`), "begins with something that no shell has expanded"},
	{regexp.MustCompile(`://|^(?i:s3)//`), "looks like a mistyped URL"},
	{regexp.MustCompile(`^[^/]*([^/\d]:|:\D|:$)|^\d+(\.\d+){3}:`), "looks like a place on another machine"},
	{regexp.MustCompile(`^\\\\`), "looks like a network share of Windows"},
}

// checkDirectory refuses a URL that is no S3 URL, and was probably not meant as a directory. One that exists is taken.
func checkDirectory(url string) error {
	if _, err := os.Lstat(url); err == nil || filepath.VolumeName(url) != "" {
		return nil
	}
	const hint = "pass s3://bucket/prefix or a directory of this machine, such as a mounted one; write ./ before a directory that has such a name"
	if strings.ContainsFunc(url, unicode.IsControl) {
		return base.Usagef(hint, "the URL has a line break or another control character")
	}
	for _, m := range misreadings {
		if m.form.MatchString(url) {
			return base.Usagef(hint, "the URL %s", m.why) // not quoted: it may hold a password
		}
	}
	return nil
}
