package main

import (
	"context"
	"strings"
	"time"
)

// generate stands in for the streaming API of a language model: it repeats the prompt, a word at a time. After a failover
// it runs again, and its "begin" tells the page to drop the unfinished answer.
func generate(ctx context.Context, prompt string, emit func(event) error) error {
	if err := emit(event{Kind: "begin"}); err != nil {
		return err
	}
	for word := range strings.FieldsSeq("You said: " + prompt) {
		select {
		case <-time.After(150 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := emit(event{"token", word + " "}); err != nil {
			return err
		}
	}
	return nil
}
