package typed

import (
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// Codec turns values into bytes and back. Unmarshal must not keep a reference to data after it returns, so it must copy
// any bytes that the value needs.
type Codec interface {
	Marshal(v any) ([]byte, error)
	Unmarshal(data []byte, v any) error
}

// JSON is the default Codec.
type JSON struct{}

// Marshal is like json.Marshal. In addition, it calls marshalers that have pointer receivers, such as that of big.Int,
// even if the value is not passed by pointer.
func (JSON) Marshal(v any) ([]byte, error) { return jsoncodec.Marshal(v) }

// Unmarshal is json.Unmarshal.
func (JSON) Unmarshal(data []byte, v any) error { return jsoncodec.Unmarshal(data, v) }

func or(c Codec) Codec {
	if c == nil {
		return JSON{}
	}
	return c
}
