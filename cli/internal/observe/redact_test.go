package observe

import "testing"

func TestBundleHasNoKeysOfWarnings(t *testing.T) {
	const status = `{"node":"n1","warnings":["service s, key \"a\\\"nn\", record \"bob\": lost"]}`
	if got := string(withoutKeys([]byte(status))); got != `{"node":"n1","warnings":["service s, key …, record …: lost"]}` {
		t.Errorf("got %s", got)
	}
}
