package agekey

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"filippo.io/age"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	secret, public := id.String(), id.Recipient().String()
	file := "# created: today\n# public key: " + public + "\n" + secret + "\n"
	for name, text := range map[string]string{
		"byte order mark":       "\ufeff" + file,
		"two files joined":      "\ufeff# first\n\ufeff" + secret,
		"trailing blanks":       strings.ReplaceAll(file, "\n", " \t\u00a0\n"),
		"indented":              "  " + strings.ReplaceAll(file, "\n", "\n  "),
		"old line ends":         strings.ReplaceAll(file, "\n", "\r"),
		"UTF-16":                inUTF16(binary.LittleEndian, "\ufeff"+strings.ReplaceAll(file, "\n", "\r\n")),
		"UTF-16, big end":       inUTF16(binary.BigEndian, "\ufeff"+file),
		"UTF-16 without a mark": inUTF16(binary.LittleEndian, file),
		"comment in Latin-1":    "# Schl\xfcssel\n" + secret,
		"quoted":                "“" + secret + "” # the shop's",
		"lower case":            strings.ToLower(secret),
		"with standard error":   "Public key: " + public + "\n" + file,
	} {
		key := new(Key)
		if err := key.AddIdentities([]byte(text)); err != nil || len(key.identities) != 1 {
			t.Errorf("%s: %v", name, err)
		}
	}
	for want, text := range map[string]string{
		"line 3 is a secret key that is mistyped": file[:len(file)-2],
		"line 1 is a public key":                  public,
		"no secret key":                           "# nothing\n",
		"age -d":                                  "age-encryption.org/v1\n-> scrypt",
	} {
		if err := new(Key).AddIdentities([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for _, text := range []string{" " + public + "\r\n", "# public key: " + public, strings.ToUpper(public)} {
		if err := new(Key).AddRecipient(text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}
