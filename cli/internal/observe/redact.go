package observe

import (
	"bytes"
	"encoding/json"
	"regexp"
)

// withoutKeys returns a status whose warnings have lost what they quote, which is how they name keys.
func withoutKeys(status []byte) []byte {
	var s struct{ Warnings []json.RawMessage }
	if json.Unmarshal(status, &s) != nil {
		return status // it has no warnings then
	}
	quoted := regexp.MustCompile(`"(\\.|[^"\\])*("|$)`)
	for _, encoded := range s.Warnings {
		var warning string
		if json.Unmarshal(encoded, &warning) == nil {
			redacted, _ := json.Marshal(quoted.ReplaceAllString(warning, "…")) // a string always encodes
			status = bytes.Replace(status, encoded, redacted, 1)
		}
	}
	return status
}
