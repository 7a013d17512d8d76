// Package agekey is the store.Key of filippo.io/age. Only the command line imports it.
//
// Each file is encrypted by itself, so that the age program can decrypt it. The package starts no goroutine, and
// never puts a secret key into an error.
package agekey

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// Key encrypts to its recipients, and decrypts with its identities.
type Key struct {
	identities []age.Identity
	recipients []age.Recipient
}

// AddIdentities adds the secret keys of a file as age-keygen writes it. Files are encrypted to all of them.
func (k *Key) AddIdentities(file []byte) error {
	identities, err := age.ParseIdentities(bytes.NewReader(file))
	if err != nil { // whose text may quote a part of the file
		return errors.New("it is no file of age keys, whose lines begin with AGE-SECRET-KEY- or #")
	}
	for _, id := range identities {
		switch id := id.(type) {
		case *age.X25519Identity:
			k.recipients = append(k.recipients, id.Recipient())
		case *age.HybridIdentity:
			k.recipients = append(k.recipients, id.Recipient())
		}
	}
	k.identities = append(k.identities, identities...)
	return nil
}

// AddRecipient adds a public key.
func (k *Key) AddRecipient(public string) error {
	recipients, err := age.ParseRecipients(strings.NewReader(public))
	if err != nil {
		return errors.New("it is no public age key, which begins with age1")
	}
	k.recipients = append(k.recipients, recipients...)
	return nil
}

// Encrypt implements store.Key.
func (k *Key) Encrypt(w io.Writer) (io.WriteCloser, error) { return age.Encrypt(w, k.recipients...) }

// Decrypt implements store.Key.
func (k *Key) Decrypt(r io.Reader) (io.Reader, error) {
	if len(k.identities) == 0 {
		return nil, fmt.Errorf("%w: reading needs a secret key", store.ErrKey)
	}
	plain, err := age.Decrypt(r, k.identities...)
	if _, other := errors.AsType[*age.NoIdentityMatchError](err); other {
		return nil, fmt.Errorf("%w: the file is encrypted to another key", store.ErrKey)
	}
	return plain, err
}
