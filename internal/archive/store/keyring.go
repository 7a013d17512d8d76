package store

// Keyring is a Key whose recipients an archive records, so that they outlast a writer.
type Keyring interface {
	Key
	// Roster describes it for the archive of that id.
	Roster(archive string) Roster
	// Continue returns it with the keys that before, which may be nil, names and retires. It ignores a roster that
	// none of its secret keys has sealed: anybody who knows a public key can write a file that looks right, and so
	// become a recipient.
	Continue(archive string, before *Roster) (Keyring, error)
	// Only returns it with other recipients.
	Only(recipients []string) (Key, error)
}

// Roster says to which public keys files are encrypted.
type Roster struct {
	Recipients []string `json:"recipients"`
	Named      []string `json:"named,omitempty"`   // those that were given as public keys; they stay until they are retired
	Retired    []string `json:"retired,omitempty"` // no recipients, even if a writer has their secret keys
	Seals      []string `json:"seals"`             // a MAC of the rest by each secret key of the writer
}
