package ring_test

import (
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
)

func TestHashTags(t *testing.T) {
	plain, tagged := ring.New(8, 3, "a"), ring.New(8, 3, "a")
	tagged.Policy.HashTags = true
	for key, tag := range map[string]string{
		"k": "k", "{u}.a": "u", "a{u}{v}": "u", "a{{u}}": "{u", "}{u}": "u", "a{}{u}": "a{}{u}", "a{u": "a{u", "{": "{",
	} {
		k := []byte(key)
		if tagged.Position("b", k) != ring.HashKey("b", []byte(tag)) {
			t.Errorf("%q is not placed by %q", key, tag)
		}
		if plain.Position("b", k) != ring.HashKey("b", k) || tagged.Position("", k) != ring.HashKey("", k) {
			t.Errorf("%q has moved where tags do not apply", key)
		}
	}
}
