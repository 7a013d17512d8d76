package backups

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive/agekey"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/vnodes/backup"
)

const (
	publicKeyHint  = "age-keygen -y FILE prints the public key of a secret one"
	recipientsHint = "keep one secret key in use, and use keys of one kind; --retire PUBLIC-KEY keeps a key for reading only"
)

// addWriting adds the flags of a command that writes files.
func (f *storeFlags) addWriting(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.recipients, "recipient", nil, "encrypt to this public age key, with or without --key-file; an archive remembers it; may be repeated")
	cmd.Flags().StringArrayVar(&f.retired, "retire", nil, "no longer encrypt to this public age key, even if --key-file has its secret one; may be repeated")
	f.writes = true
}

// addRecipientsOfOldArchives adds the flag of a command that may take an archive over.
func (f *storeFlags) addRecipientsOfOldArchives(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.recipients, "recipient", nil, "a promotion encrypts to this public age key too, if the archiver is too old to record its recipients")
}

// key returns the key that the flags describe; nil if the files are not encrypted.
func (f *storeFlags) key() (store.Key, error) {
	if f.keyFile == "" && len(f.recipients)+len(f.retired) == 0 {
		return nil, nil
	}
	key := new(agekey.Key)
	if err := f.readKeyFile(key); err != nil {
		return nil, err
	}
	for _, public := range f.recipients {
		if err := key.AddRecipient(public); err != nil {
			return nil, base.Usagef(publicKeyHint, "--recipient: %w", err)
		}
	}
	for _, public := range f.retired {
		if err := key.Retire(public); err != nil {
			return nil, base.Usagef(publicKeyHint, "--retire: %w", err)
		}
	}
	if err := key.CheckRecipients(); err != nil && f.writes {
		return nil, base.Usagef(recipientsHint, "%w", err)
	}
	return key, nil
}

func (f *storeFlags) readKeyFile(key *agekey.Key) error {
	if f.keyFile == "" {
		return nil
	}
	if strings.Contains(strings.ToUpper(f.keyFile), "AGE-SECRET-KEY-") {
		return base.Usagef("put the key into a file, and pass that file's name", "--key-file is a key")
	}
	file, err := os.ReadFile(f.keyFile)
	if err == nil {
		err = key.AddIdentities(file)
	}
	hint := "mend the file, or fetch its copy: no other key reads what was written with this one"
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist) && f.writes:
		hint = "check the path; for a first backup or archive, age-keygen -o FILE makes a key: keep a copy of it away from this site"
	case file == nil:
		hint = "check the path, and that this user may read the file"
	}
	return base.Usagef(hint, "--key-file %s: %w", f.keyFile, err)
}

// recipientsOf returns the public keys that the files of folder are encrypted to.
func recipientsOf(folder store.Folder) []string {
	if ring, ok := folder.Key.(store.Keyring); ok {
		return ring.Roster("").Recipients
	}
	return nil
}

// noteRecipients warns of keys that cannot restore an incremental backup, although they read it or its base.
func (a *app) noteRecipients(now []string, chain backup.Chain) {
	if chain == nil {
		return
	}
	for _, key := range now {
		lacksKey := func(s *backup.Set) bool { return s.Recipients != nil && !slices.Contains(s.Recipients, key) }
		if i := slices.IndexFunc(chain, lacksKey); i >= 0 {
			a.Note("warning: the key %.70s cannot restore this backup, since it does not read %s: make a full backup for it", key, chain[i].Dir)
		}
	}
	for _, key := range chain.Newest().Recipients {
		if !slices.Contains(now, key) {
			a.Note("warning: the key %.70s reads the base, and will not read this backup: pass it as --recipient if it should", key)
		}
	}
}
