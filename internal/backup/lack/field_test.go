package lack_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/ringcore/ringcore/internal/backup/lack"
)

func TestFieldIsEncodedButNotExported(t *testing.T) {
	type field = lack.Field[[]string]
	type holder struct{ field }
	for text, values := range map[string]int{`{}`: 0, `{"lacks":["s"]}`: 1} {
		var h holder
		if err := json.Unmarshal([]byte(text), &h); err != nil || len(lack.Get(&h)) != values {
			t.Errorf("%s is decoded as %v, %v", text, h, err)
		}
		if again, err := json.Marshal(h); string(again) != text {
			t.Errorf("%s is encoded as %s, %v", text, again, err)
		}
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[holder]()) {
		if f.IsExported() {
			t.Errorf("a program can name the field %s", f.Name)
		}
	}
}
