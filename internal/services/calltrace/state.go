package calltrace

import (
	"bytes"
	"encoding/base64"
)

// The tracestate of a Link is a field of its own, since the Link has a fixed size:
//
//	"\xfe#state " | tracestate in base64 | ";"
//
// In a call's record it is the last field before the error. Release 6 skips a field of this form there, so the call runs as usual
// after a rollback.
const stateMarker = "\xfe#state "

// EncodeState returns the tracestate of l as it is stored and sent; nothing if there is none.
func (l *Link) EncodeState() string {
	if l == nil || l.Parent.State == "" {
		return ""
	}
	return stateMarker + base64.StdEncoding.EncodeToString([]byte(l.Parent.State)) + ";"
}

// BeginsWithState reports whether b begins with the result of EncodeState.
func BeginsWithState(b []byte) bool {
	return len(b) > len(stateMarker) && bytes.HasPrefix(b, []byte(stateMarker))
}

// CutState moves the tracestate that b may begin with into l, which may be nil.
func (l *Link) CutState(b []byte) (rest []byte) {
	if !BeginsWithState(b) {
		return b
	}
	text, rest, _ := bytes.Cut(b[len(stateMarker):], []byte(";"))
	if state, err := base64.StdEncoding.AppendDecode(nil, text); err == nil && l != nil {
		l.Parent.State = string(state)
	}
	return rest
}
