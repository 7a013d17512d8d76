package main

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/json"
	"os"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// sealer has the same key on all nodes, and in all callers. Take yours from a store of secrets.
var sealer = newSealer(sha256.Sum256([]byte(os.Getenv("SYNC_KEY"))))

func newSealer(key [32]byte) cipher.AEAD {
	block, _ := aes.NewCipher(key[:]) // the key has a valid length
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// Secret is a text that is encrypted wherever it is stored or sent.
type Secret string

// MarshalJSON encrypts s.
func (s Secret) MarshalJSON() ([]byte, error) {
	return json.Marshal(sealer.Seal(nil, nil, []byte(s), nil))
}

// UnmarshalJSON decrypts b.
func (s *Secret) UnmarshalJSON(b []byte) error {
	var sealed []byte
	if err := json.Unmarshal(b, &sealed); err != nil {
		return err
	}
	plain, err := sealer.Open(nil, nil, sealed, nil)
	*s = Secret(plain)
	return err
}

var (
	rotate      = workflow.Workflow[Secret, Secret]{Service: "sync", Name: "rotate", StopOnCancel: true}
	newPassword = typed.Task[Secret, Secret]{Service: "sync", Name: "new-password"}
)

func onRotate(w *workflow.Run, old Secret) (Secret, error) {
	return workflow.Do(w, newPassword, old).Wait()
}
