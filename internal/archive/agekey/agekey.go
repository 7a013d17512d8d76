package agekey

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"filippo.io/age"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// ErrRecipients matches the errors that say why no file can be written to a Key's recipients.
var ErrRecipients = fmt.Errorf("%w: the keys do not go together", store.ErrKey)

// Key encrypts to its recipients, and decrypts with its identities.
type Key struct {
	identities []identity
	recipients map[string]age.Recipient // by their text; those of the identities too, unless they are retired
	named      []string                 // by AddRecipient, here or in an earlier writer
	retired    []string
}

type identity struct {
	age.Identity
	secret, public string
}

// AddIdentities adds the secret keys of a file as age-keygen writes it. Files are encrypted to all of them.
func (k *Key) AddIdentities(file []byte) error {
	identities, err := parseIdentities(file)
	if err != nil {
		return err
	}
	for _, id := range identities {
		if err := k.add(id.public); err != nil {
			return err
		}
	}
	k.identities = append(k.identities, identities...)
	return nil
}

// AddRecipient adds public keys, one for each line of text.
func (k *Key) AddRecipient(text string) error {
	keys, err := parsePublic(text)
	if err != nil {
		return err
	}
	k.named = append(k.named, keys...)
	return k.add(keys...)
}

// Retire makes public keys no recipients. Their secret keys still decrypt. It is called after the keys are added.
func (k *Key) Retire(text string) error {
	keys, err := parsePublic(text)
	for _, public := range keys {
		if slices.Contains(k.named, public) {
			return errors.New("it is named as a recipient too")
		}
		k.retire(public)
	}
	return err
}

func (k *Key) add(keys ...string) error {
	if k.recipients == nil {
		k.recipients = make(map[string]age.Recipient)
	}
	for _, public := range keys {
		r, err := parseRecipient(public)
		if err != nil {
			return err
		}
		k.recipients[public] = r
	}
	return nil
}

func (k *Key) retire(public string) {
	delete(k.recipients, public)
	if !slices.Contains(k.retired, public) {
		k.retired = append(k.retired, public)
	}
}

// CheckRecipients fails with ErrRecipients if no file can be written, or k could not read it.
func (k *Key) CheckRecipients() error {
	postQuantum := 0
	for _, r := range k.recipients {
		if _, ok := r.(*age.HybridRecipient); ok {
			postQuantum++
		}
	}
	readable := slices.ContainsFunc(k.identities, func(id identity) bool { return k.recipients[id.public] != nil })
	switch {
	case len(k.recipients) == 0 || len(k.identities) > 0 && !readable:
		return fmt.Errorf("%w: all secret keys are retired", ErrRecipients)
	case postQuantum > 0 && postQuantum < len(k.recipients):
		return fmt.Errorf("%w: age does not encrypt to post-quantum keys (age1pq1…) and classic ones at once", ErrRecipients)
	}
	return nil
}

// Encrypt implements store.Key.
func (k *Key) Encrypt(w io.Writer) (io.WriteCloser, error) {
	if err := k.CheckRecipients(); err != nil {
		return nil, err
	}
	return age.Encrypt(w, slices.Collect(maps.Values(k.recipients))...)
}

// Decrypt implements store.Key.
func (k *Key) Decrypt(r io.Reader) (io.Reader, error) {
	if len(k.identities) == 0 {
		return nil, fmt.Errorf("%w: reading needs a secret key", store.ErrKey)
	}
	var identities []age.Identity
	for _, id := range k.identities {
		identities = append(identities, id.Identity)
	}
	plain, err := age.Decrypt(r, identities...)
	if _, other := errors.AsType[*age.NoIdentityMatchError](err); other {
		return nil, fmt.Errorf("%w: the file is encrypted to another key", store.ErrKey)
	}
	return plain, err
}

// Roster implements store.Keyring.
func (k *Key) Roster(archive string) store.Roster {
	r := store.Roster{Recipients: slices.Sorted(maps.Keys(k.recipients)), Retired: slices.Sorted(slices.Values(k.retired))}
	r.Named = slices.Compact(slices.Sorted(slices.Values(k.named)))
	r.Seals = k.seals(archive, &r)
	return r
}

// seals returns the MACs of r by the secret keys that are not retired.
func (k *Key) seals(archive string, r *store.Roster) (all []string) {
	for _, id := range k.identities {
		if !slices.Contains(k.retired, id.public) {
			mac := hmac.New(sha256.New, []byte(id.secret))
			fmt.Fprintf(mac, "ringcore roster %q %q %q %q", archive, r.Recipients, r.Named, r.Retired)
			all = append(all, hex.EncodeToString(mac.Sum(nil)))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Continue implements store.Keyring. What k names or retires itself counts first.
func (k *Key) Continue(archive string, before *store.Roster) (store.Keyring, error) {
	if before == nil || !k.hasSealed(archive, before) {
		return k, k.CheckRecipients()
	}
	next := *k
	next.recipients = maps.Clone(k.recipients)
	next.retired = slices.Clone(k.retired)
	if err := next.add(before.Named...); err != nil {
		return nil, err
	}
	for _, public := range slices.Concat(k.retired, before.Retired) {
		if !slices.Contains(k.named, public) {
			next.retire(public)
		}
	}
	next.named = slices.DeleteFunc(slices.Concat(k.named, before.Named), func(public string) bool { return next.recipients[public] == nil })
	return &next, next.CheckRecipients()
}

func (k *Key) hasSealed(archive string, r *store.Roster) bool {
	for _, own := range k.seals(archive, r) {
		if slices.ContainsFunc(r.Seals, func(seal string) bool { return hmac.Equal([]byte(seal), []byte(own)) }) {
			return true
		}
	}
	return false
}

// Only implements store.Keyring.
func (k *Key) Only(recipients []string) (store.Key, error) {
	next := &Key{identities: k.identities}
	return next, next.add(recipients...)
}
