package tries

import "testing"

func TestSuccessOfATryThatHasWrittenCountsOnlyIfItIsTheLatest(t *testing.T) {
	for _, writes := range []bool{false, true} {
		table := New(Config{})
		t.Cleanup(table.Close)
		first, second := &Try{Task: 1}, &Try{Task: 1}
		batch := Batch{Table: table}
		batch.Add([]*Try{first, second})
		first.Writes.Store(writes)
		_, _ = table.Execute(first, func() ([]byte, error) { return nil, nil })
		if !table.Answer(Question{Task: 1, Latest: first.Token}).Succeeded {
			t.Errorf("writes %v: the latest try has not succeeded", writes)
		}
		if got := table.Answer(Question{Task: 1, Latest: second.Token}).Succeeded; got == writes {
			t.Errorf("writes %v: succeeded is %v after a later try", writes, got)
		}
	}
}
