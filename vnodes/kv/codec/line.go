package codec

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Line is one line of JSON in an export: a key with all its values. Any stored bytes round-trip
// through it.
type Line struct {
	Bucket   Text        `json:"bucket"`
	Key      Text        `json:"key"`
	Value    *Text       `json:"value,omitempty"`
	Hash     Hash        `json:"hash,omitempty"` // in the place of a value
	Expires  LineTime    `json:"expires,omitzero"`
	Siblings []LineValue `json:"siblings,omitempty"` // in the place of a value: all of them, the newest first
}

// LineValue is one of several values of a key.
type LineValue struct {
	Value   Text     `json:"value"`
	Expires LineTime `json:"expires,omitzero"`
}

// MaxLine bounds a Line: the longest record, with every byte escaped as six.
const MaxLine = 64 << 20

// Values are all that the key holds, the newest first. A hash is one value, as JSON.
func (l *Line) Values() []LineValue {
	if l.Value != nil {
		return []LineValue{{*l.Value, l.Expires}}
	}
	if l.Hash != nil {
		b, _ := l.Hash.MarshalJSON()
		return []LineValue{{b, l.Expires}}
	}
	return l.Siblings
}

// Encode is l as it is written, with the end of the line.
func (l *Line) Encode() ([]byte, error) { return jsonLine(l) }

func jsonLine(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // it is for no browser, and shorter
	err := e.Encode(v)
	return b.Bytes(), err
}

// LineOf makes a Line of a record; false if it holds no value at that time.
func LineOf(it *wire.Item, now time.Time) (Line, bool, error) {
	bucket, key, err := SplitRecordKey(it.Key)
	if err != nil || len(bucket) == 0 { // the empty bucket holds locks and change feeds
		return Line{}, false, err
	}
	s := Stored{Stamp: it.Stamp, Value: it.Value}
	o, err := s.Object()
	if err != nil {
		return Line{}, false, err
	}
	o.Expire(Expiry(now))
	values := o.Values()
	line := Line{Bucket: bucket, Key: key}
	switch len(values) {
	case 0:
		return line, false, nil
	case 1:
		line.Expires = lineTime(values[0].Expires)
		if values[0].Hash {
			line.Hash, err = ParseHash(values[0].Value)
		} else {
			line.Value = (*Text)(&values[0].Value)
		}
		return line, err == nil, err
	}
	for _, v := range values {
		line.Siblings = append(line.Siblings, LineValue{v.Display(), lineTime(v.Expires)})
	}
	return line, true, nil
}

// LineTime is a time as RFC 3339 has it. A space in the place of the T and an offset without a
// colon, as other programs write them, are read too.
type LineTime struct{ time.Time }

func lineTime(ms uint64) LineTime { return LineTime{ExpiryTime(ms).UTC()} }

// UnmarshalJSON implements json.Unmarshaler.
func (t *LineTime) UnmarshalJSON(b []byte) error {
	text := string(b)
	if len(text) > len(`"2006-01-02`) && text[len(`"2006-01-02`)] == ' ' {
		text = strings.Replace(text, " ", "T", 1)
	}
	var err error
	for _, layout := range []string{`"` + time.RFC3339 + `"`, `"2006-01-02T15:04:05Z0700"`} {
		if t.Time, err = time.Parse(layout, text); err == nil {
			return nil
		}
	}
	return fmt.Errorf(`%s is no time: write it as "2027-01-02T03:04:05Z"`, shorten(b))
}

// Text is any bytes in JSON: a string, or an object with their base64 if they are no text, or if
// that is shorter because most of them would have to be escaped.
type Text []byte

// MarshalJSON implements json.Marshaler.
func (t Text) MarshalJSON() ([]byte, error) {
	if utf8.Valid(t) {
		if b, err := jsonLine(string(t)); err != nil || len(b) <= len(`{"base64":""}`)+base64.StdEncoding.EncodedLen(len(t)) {
			return bytes.TrimSuffix(b, []byte("\n")), err
		}
	}
	return json.Marshal(map[string][]byte{"base64": t})
}

// UnmarshalJSON implements json.Unmarshaler.
func (t *Text) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		var s string
		err := json.Unmarshal(b, &s)
		*t = Text(s)
		return err
	}
	var o struct {
		Base64 *[]byte `json:"base64"`
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&o); err == nil && o.Base64 != nil {
		*t = *o.Base64
		return nil
	}
	b = shorten(b)
	quoted, _ := json.Marshal(string(b)) // encoding a string cannot fail
	return fmt.Errorf(`%s is not text: write %s, or {"base64":"…"} for bytes that are none`, b, quoted)
}

// shorten is the beginning of b, for an error.
func shorten(b []byte) []byte {
	const most = 40
	if len(b) <= most {
		return b
	}
	return append(b[:most:most], "…"...)
}
