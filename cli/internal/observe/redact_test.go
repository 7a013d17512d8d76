package observe

import "testing"

func TestBundleHasNoKeysOfWarnings(t *testing.T) {
	const status = `{"node":"n1","warnings":["service s, key \"a\\\"nn\", record \"bob\": lost"]}`
	if got := string(withoutKeys([]byte(status))); got != `{"node":"n1","warnings":["service s, key …, record …: lost"]}` {
		t.Errorf("got %s", got)
	}
}

func TestBundleHasNoKeysOfFindings(t *testing.T) {
	const status = `{"warnings":["key \"ann\""],"findings":[{"text":"key \"ann\""},{"text":"\"bob\" hangs"}]}`
	if got := string(withoutKeys([]byte(status))); got != `{"warnings":["key …"],"findings":[{"text":"key …"},{"text":"… hangs"}]}` {
		t.Errorf("got %s", got)
	}
}

func TestBundleHasNoKeysOfHandlers(t *testing.T) {
	const status = `{"handlers":[{"key":"a\"nn","state":"overloaded"}]}`
	if got := string(withoutKeys([]byte(status))); got != `{"handlers":[{"key":"…","state":"overloaded"}]}` {
		t.Errorf("got %s", got)
	}
}
