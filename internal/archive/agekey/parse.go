package agekey

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"

	"filippo.io/age"
)

// Keys are kept in password managers, mails and notes, and come back with other encodings, line ends, blanks, quotes
// and case. Each has a checksum, so none of that can turn it into another key.

// keyLines returns the lines of a text without comments and what surrounds a key. Some are empty.
func keyLines(text string) []string {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		line, _, _ = strings.Cut(line, "#")
		lines[i] = strings.TrimFunc(line, func(r rune) bool {
			return unicode.IsSpace(r) || unicode.In(r, unicode.Cf, unicode.Cc, unicode.Quotation_Mark) || r == '`'
		})
	}
	return lines
}

// decode returns the text of a file. A key is ASCII, so the encoding of the comments does not matter.
func decode(file []byte) string {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(file, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case bytes.HasPrefix(file, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return strings.ReplaceAll(string(file), "\x00", "") // UTF-16 may lack its mark
	}
	var units []uint16
	for ; len(file) >= 2; file = file[2:] {
		units = append(units, order.Uint16(file))
	}
	return string(utf16.Decode(units))
}

// publicLabel precedes the public key that age-keygen prints.
const publicLabel = "public key:"

func parseIdentities(file []byte) ([]identity, error) {
	if bytes.HasPrefix(file, []byte("age-encryption.org/")) || bytes.Contains(file, []byte("BEGIN AGE ENCRYPTED FILE")) {
		return nil, errors.New("it is encrypted itself: decrypt it first, with age -d")
	}
	var all []identity
	for i, line := range keyLines(decode(file)) {
		if line == "" || strings.HasPrefix(strings.ToLower(line), publicLabel) {
			continue
		}
		id, err := parseIdentity(strings.ToUpper(line))
		if err != nil {
			return nil, fmt.Errorf("line %d %w", i+1, err)
		}
		all = append(all, id)
	}
	if len(all) == 0 {
		return nil, errors.New("it has no secret key, which is a line that begins with AGE-SECRET-KEY-")
	}
	return all, nil
}

// parseIdentity drops the errors of age, whose texts may quote a part of the key.
func parseIdentity(line string) (identity, error) {
	if id, err := age.ParseX25519Identity(line); err == nil {
		return identity{id, id.String(), id.Recipient().String()}, nil
	}
	if id, err := age.ParseHybridIdentity(line); err == nil {
		return identity{id, id.String(), id.Recipient().String()}, nil
	}
	switch {
	case strings.HasPrefix(line, "AGE-SECRET-KEY-"):
		return identity{}, errors.New("is a secret key that is mistyped or truncated: its checksum is wrong")
	case strings.HasPrefix(line, "AGE1"):
		return identity{}, errors.New("is a public key, which cannot decrypt: the secret one begins with AGE-SECRET-KEY-")
	case strings.HasPrefix(line, "AGE-PLUGIN-") || strings.HasPrefix(line, "-----BEGIN"):
		return identity{}, errors.New("is the key of a plug-in or of SSH, and only those of age-keygen are supported")
	}
	return identity{}, errors.New("is no age key, which begins with AGE-SECRET-KEY-, and no comment, which begins with #")
}

// parsePublic returns the public keys of a text, as age writes them.
func parsePublic(text string) (keys []string, _ error) {
	text = strings.ToLower(text)
	if strings.Contains(text, "age-secret-key-") {
		return nil, errors.New("it is a secret key, and must be a public one, which begins with age1")
	}
	for _, line := range keyLines(strings.NewReplacer("# "+publicLabel, "", publicLabel, "").Replace(text)) {
		if line == "" {
			continue
		}
		if _, err := parseRecipient(line); err != nil {
			return nil, err
		}
		keys = append(keys, line)
	}
	if len(keys) == 0 {
		return nil, errNoPublicKey
	}
	return keys, nil
}

var errNoPublicKey = errors.New("it is no public age key, which begins with age1, or it is mistyped")

func parseRecipient(public string) (age.Recipient, error) {
	if r, err := age.ParseX25519Recipient(public); err == nil {
		return r, nil
	}
	if r, err := age.ParseHybridRecipient(public); err == nil {
		return r, nil
	}
	return nil, errNoPublicKey
}
