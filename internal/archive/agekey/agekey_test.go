package agekey

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/ringcore/ringcore/internal/archive/store"
)

func newKey(t *testing.T) (key *Key, public string) {
	t.Helper()
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	key = new(Key)
	if err := key.AddIdentities([]byte("# a comment\n" + id.String() + "\n")); err != nil {
		t.Fatal(err)
	}
	return key, id.Recipient().String()
}

func TestOnlyItsKeyReadsAFile(t *testing.T) {
	right, public := newKey(t)
	wrong, _ := newKey(t)
	writer := new(Key)
	if err := writer.AddRecipient(public); err != nil {
		t.Fatal(err)
	}
	m, text := store.NewMemory(), bytes.Repeat([]byte("secret "), 20_000)
	with := func(key store.Key) store.Folder { return store.Folder{Store: m, Key: key} }
	if err := errors.Join(with(writer).WriteFile(t.Context(), "x", text), with(nil).WriteFile(t.Context(), "plain", text)); err != nil {
		t.Fatal(err)
	}
	stored := m.Get("x")
	if got, err := with(right).ReadFile(t.Context(), "x", len(text)); err != nil || !bytes.Equal(got, text) || bytes.Contains(stored, []byte("secret")) {
		t.Fatalf("it is not encrypted, or not read back: %v", err)
	}
	for name, key := range map[string]store.Key{"another": wrong, "a public": writer, "no": nil} {
		if _, err := with(key).ReadFile(t.Context(), "x", len(text)); !errors.Is(err, store.ErrKey) {
			t.Errorf("with %s key: %v", name, err)
		}
	}
	if _, err := with(right).ReadFile(t.Context(), "plain", len(text)); !errors.Is(err, store.ErrKey) {
		t.Errorf("a plain file passes for an encrypted one: %v", err)
	}
	flipped := bytes.Clone(stored)
	flipped[len(flipped)/2]++
	for name, b := range map[string][]byte{"flipped": flipped, "cut": stored[:len(stored)-1], "cut in its header": stored[:60]} {
		m.Set("x", b)
		if _, err := with(right).ReadFile(t.Context(), "x", len(text)); !errors.Is(err, store.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestErrorsQuoteNoSecret(t *testing.T) {
	const secret = "AGE-SECRET-KEY-1MISTYPED"
	for _, err := range []error{new(Key).AddIdentities([]byte(secret)), new(Key).AddRecipient(secret)} {
		if err == nil || strings.Contains(err.Error(), "MISTYPED") {
			t.Errorf("got %v", err)
		}
	}
}

// Whoever knows a public key can write a roster.
func TestOnlyASealedRosterAddsRecipients(t *testing.T) {
	own, ownPublic := newKey(t)
	stranger, _ := newKey(t)
	_, safe := newKey(t)
	earlier := &Key{identities: own.identities}
	if err := errors.Join(earlier.add(ownPublic), earlier.AddRecipient(safe), stranger.AddRecipient(ownPublic)); err != nil {
		t.Fatal(err)
	}
	changed := stranger.Roster("a")
	changed.Seals = earlier.Roster("a").Seals
	for name, c := range map[string]struct {
		roster store.Roster
		want   int
	}{
		"its own":           {earlier.Roster("a"), 2},
		"another archive's": {earlier.Roster("b"), 1},
		"a stranger's":      {stranger.Roster("a"), 1},
		"changed":           {changed, 1},
	} {
		next, err := own.Continue("a", &c.roster)
		if err != nil || len(next.Roster("a").Recipients) != c.want {
			t.Errorf("%s: %+v, %v", name, next.Roster("a"), err)
		}
	}
}
