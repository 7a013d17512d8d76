package backups

import (
	"context"
	"errors"
	"io/fs"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/agekey"
	"github.com/ringcore/ringcore/internal/archive/s3"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// urlHelp ends the help of the commands that take a URL.
const urlHelp = `URL is a directory or s3://bucket/prefix. S3 is reached as by other tools: AWS_ACCESS_KEY_ID,
AWS_SECRET_ACCESS_KEY, AWS_PROFILE, AWS_REGION, and AWS_ENDPOINT_URL for another server than Amazon's.`

// storeFlags say how the files at a URL are encrypted.
type storeFlags struct {
	keyFile    string
	recipients []string
	retired    []string
	writes     bool // the command writes to these keys
}

func (f *storeFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.keyFile, "key-file", "", "file of secret age keys, as age-keygen writes it, to encrypt or decrypt the files at URL")
}

// otherScheme matches a URL that would else be taken for a relative directory.
var otherScheme = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]+://|(?i:s3):)`)

// open returns the folder at url, with its key. It reads nothing there.
func (f *storeFlags) open(ctx context.Context, url string) (folder store.Folder, err error) {
	switch {
	case strings.HasPrefix(url, s3.Scheme):
		if folder, err = s3.Open(ctx, url); err != nil {
			return folder, base.Usagef("", "the S3 URL cannot be used: %w", err) // not quoted: it may hold a password
		}
	case url == "" || otherScheme.MatchString(url):
		return folder, base.Usagef("pass a directory or s3://bucket/prefix; AWS_ENDPOINT_URL names another server than Amazon's",
			"a URL that begins with %q is not supported", otherScheme.FindString(url))
	default:
		if err := checkDirectory(url); err != nil {
			return folder, err
		}
		folder = store.Dir(url)
	}
	folder.Key, err = f.key()
	return folder, err
}

// restoreLine is the command that restores from where, for a hint.
func (f *storeFlags) restoreLine(where string) string {
	line := "ringcore restore " + base.ShellWord(where)
	if f.keyFile != "" {
		line += " --key-file " + base.ShellWord(f.keyFile)
	}
	return line
}

// storeFailed gives an error of a store, a backup or an archive its exit code and its hint.
func storeFailed(err error) error {
	if _, done := errors.AsType[*base.Failure](err); !done {
		if code, hint := storeAdvice(err); hint != "" {
			return &base.Failure{Code: code, Err: err, Hint: hint}
		}
	}
	return err
}

// storeAdvice returns no hint for an error of something else.
func storeAdvice(err error) (code int, hint string) {
	switch {
	case errors.Is(err, agekey.ErrRecipients):
		return base.ExitFailed, recipientsHint + "; an archive remembers its recipients"
	case errors.Is(err, store.ErrKey):
		return base.ExitFailed, "pass the --key-file that it was written with, and none if it was written without; while a key is rotated, the file has the old and the new one"
	case errors.Is(err, store.ErrSpool):
		return base.ExitFailed, "set TMPDIR to a directory that has room; a restore of an archive may keep all records there twice"
	case errors.Is(err, store.ErrFull):
		return base.ExitFailed, "make room there, or raise the bucket's quota; delete no file of an archive, nor the newest backup or those that it builds on"
	case errors.Is(err, store.ErrUnsuitable):
		return base.ExitFailed, "check the URL, and for S3 that the bucket exists, AWS_REGION and AWS_ENDPOINT_URL; an archive needs conditional writes or hard links"
	case store.Failed(err) && errors.Is(err, fs.ErrPermission):
		return base.ExitFailed, "check the permissions and the AWS credentials: reading needs to get and list, writing also to put and delete; " +
			"S3 also answers 403 if this machine's clock is wrong, or a proxy blocks requests or changes their host, path or signed headers"
	case store.Failed(err):
		return base.ExitFailed, "try again when the store works; for S3, check AWS_ENDPOINT_URL and AWS_REGION, and after a 500 whether the bucket is full or read-only"
	case errors.Is(err, backup.ErrDamaged):
		return base.ExitFailed, "nothing was done with it: use another backup; ringcore restore URL --verify checks one"
	case errors.Is(err, backup.ErrNoBackup):
		return base.ExitFailed, "pass the folder that ringcore backup has made, and keep those beside it that it builds on"
	case errors.Is(err, archive.ErrDamaged):
		return base.ExitFailed, "put the files back from a copy, or end this archive with --end and begin one at a new URL; keep its files: ringcore restore URL --list shows the earlier moments"
	case errors.Is(err, archive.ErrNoArchive):
		return base.ExitFailed, "pass the URL that the primary's archiver writes to; a new archive needs an empty one: choose another, and keep what is here"
	case errors.Is(err, archive.ErrClosed):
		return base.ExitRefused, "keep its files, and archive this cluster to a new URL; ringcore standby status says how to restore the service first"
	case errors.Is(err, archive.ErrFenced): // no refusal for good: the cluster may be about to become a standby
		return base.ExitFailed, "if a standby was promoted, stop this cluster's clients: its writes no longer count, and it may have the only copy of the last ones. Else archive this cluster to a new URL"
	case errors.Is(err, archive.ErrConflict):
		return base.ExitRefused, "run one archiver for a cluster: the other one goes on"
	}
	return 0, ""
}
