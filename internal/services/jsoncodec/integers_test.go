package jsoncodec

import (
	"encoding/json"
	"fmt"
	"testing"
)

func FuzzIntegersAsEncodingJSON(f *testing.F) {
	for _, text := range []string{
		"0", "7", "-7", "-0", "+7", "07", "1_0", "0x7", " 7\n", "7.0", "7e1", "7 7", `"7"`, "null", "-", "",
		"2147483648", "9223372036854775807", "9223372036854775808", "-9223372036854775808", "-92233720368547758080",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		compareInteger[int](t, data)
		compareInteger[int64](t, data)
	})
}

func compareInteger[T int | int64](t *testing.T, data []byte) {
	t.Helper()
	got, want := T(42), T(42)
	gotErr := Unmarshal(data, &got)
	wantErr := json.Unmarshal(data, &want)
	if got != want || fmt.Sprint(gotErr) != fmt.Sprint(wantErr) {
		t.Errorf("%q as %T: got %d, %v; want %d, %v", data, got, got, gotErr, want, wantErr)
	}
	if text, err := Marshal(want); err != nil || string(text) != fmt.Sprint(want) {
		t.Errorf("%d is written as %q, %v", want, text, err)
	}
	if err := Unmarshal(data, (*T)(nil)); err == nil {
		t.Errorf("%q was read into a nil pointer", data)
	}
}
