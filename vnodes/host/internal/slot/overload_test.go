package slot

import "testing"

func TestOnlyARegularlySlowMethodCounts(t *testing.T) {
	var m slowMethods
	found := make(map[string]bool)
	for i := range 100 {
		for method, every := range map[string]int{"seldom": 10, "often": 3} {
			regularly := m.note(method, i%every == 0)
			found[method] = found[method] || regularly
		}
	}
	if found["seldom"] || !found["often"] {
		t.Errorf("regularly slow: %v", found)
	}
}
