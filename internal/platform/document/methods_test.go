package document

import (
	"reflect"
	"testing"
	"time"
)

func TestUnknownGoMayCallAnyMethod(t *testing.T) {
	withMethods := reflect.TypeFor[*time.Duration]()
	if mayUnmarshal(withMethods, "go1.27.3") || !mayUnmarshal(withMethods, "go1.99") {
		t.Error("a type with other methods must go to encoding/json in an unknown version of Go, and only there")
	}
	if mayUnmarshal(reflect.TypeFor[*money](), "go1.99") {
		t.Error("a type without methods may have an unmarshaler")
	}
}
