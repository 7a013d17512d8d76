package typed

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"

	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// AnswerCodec returns the Codec for a callback command that receives an [Answer] from a method whose codec is c. An
// Answer normally travels as JSON, so if the method returns a value that c can encode but JSON cannot, the callback
// receives an error. With AnswerCodec(c) as its Codec, the callback receives the value.
//
// You can also pass the returned Codec to [Decode], to read the Value of an Answer[json.RawMessage].
func AnswerCodec(c Codec) Codec { return answerCodec{asked: or(c)} }

type answerCodec struct {
	JSON
	asked Codec
}

// A value in its own codec is base64 between these. An array of mixed types fits no ordinary Go type, so a reader that
// expects plain JSON fails.
const (
	encodedPrefix = `[0,"typed.encoded","`
	encodedSuffix = `"]`
)

func wrapEncoded(value []byte) []byte {
	return slices.Concat([]byte(encodedPrefix), base64.StdEncoding.AppendEncode(nil, value), []byte(encodedSuffix))
}

// unwrap returns an answer's value as it was encoded, and the codec that has done that.
func (c answerCodec) unwrap(data []byte) (Codec, []byte) {
	if text, wrapped := bytes.CutPrefix(data, []byte(encodedPrefix)); wrapped {
		if value, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSuffix(text, []byte(encodedSuffix))); err == nil {
			return c.asked, value
		}
	}
	if d := parseDamaged(data); d != nil {
		return d, d.Remains
	}
	return c.JSON, data
}

// anyAnswer is an *Answer of any type.
type anyAnswer interface{ unmarshalWith(Codec, []byte) error }

var _ anyAnswer = (*Answer[int])(nil)

func (c answerCodec) Unmarshal(data []byte, v any) error {
	if answer, ok := v.(anyAnswer); ok {
		return answer.unmarshalWith(c, data)
	}
	codec, value := c.unwrap(data)
	return codec.Unmarshal(value, v)
}

func (a *Answer[R]) unmarshalWith(c Codec, data []byte) error {
	var raw Answer[json.RawMessage]
	if err := jsoncodec.Unmarshal(data, &raw); err != nil {
		return err
	}
	*a = Answer[R]{Tag: raw.Tag, Problem: raw.Problem}
	if raw.Value == nil {
		return nil
	}
	err := c.Unmarshal(raw.Value, &a.Value)
	if err != nil && parseDamaged(raw.Value) != nil {
		*a = Answer[R]{Tag: raw.Tag, Problem: ProblemOf(err)}
		return nil
	}
	return err
}
