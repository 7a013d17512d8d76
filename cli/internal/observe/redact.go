package observe

import (
	"bytes"
	"encoding/json"
	"regexp"
)

// withoutKeys returns a status whose warnings and findings have lost what they quote, which is how they name keys.
func withoutKeys(status []byte) []byte {
	var s struct {
		Warnings []json.RawMessage
		Findings []struct{ Text json.RawMessage }
	}
	if json.Unmarshal(status, &s) != nil {
		return status // it has no warnings then
	}
	quoted := regexp.MustCompile(`"(\\.|[^"\\])*("|$)`)
	texts := s.Warnings
	for _, f := range s.Findings {
		texts = append(texts, f.Text)
	}
	for _, encoded := range texts {
		var warning string
		if json.Unmarshal(encoded, &warning) == nil {
			redacted, _ := json.Marshal(quoted.ReplaceAllString(warning, "…")) // a string always encodes
			status = bytes.ReplaceAll(status, encoded, redacted)
		}
	}
	return regexp.MustCompile(`"key":\s*"(\\.|[^"\\])*"`).ReplaceAll(status, []byte(`"key":"…"`)) // of handlers
}
