package lack

// Field lets a struct of an importable package carry a value that is no part of its Go API. The struct embeds a Field
// under an unexported alias, and only [Get] and [Set] reach the value. In JSON it is the member "lacks".
type Field[T any] struct {
	encoded[T]
	shadow
}

type encoded[T any] struct {
	Value T `json:"lacks,omitempty"`
}

// shadow makes the selector Value ambiguous, so that Go does not promote it to the struct that embeds a Field.
type shadow struct {
	Value struct{} `json:"-"`
}

// Holder is a pointer to a struct that embeds a Field.
type Holder[T any] interface{ value() *T }

func (f *Field[T]) value() *T { return &f.encoded.Value }

// Get returns the value of h's Field.
func Get[T any](h Holder[T]) T { return *h.value() }

// Set replaces the value of h's Field.
func Set[T any](h Holder[T], v T) { *h.value() = v }
