//go:build nodragonboat

package main

import (
	"context"
	"errors"
)

func dragonboatSystem() system {
	return system{name: "dragonboat", title: dragonboatTitle, missing: "its Go modules are not there"}
}

func serveDragonboat(context.Context, *node) error { return errors.New("built without dragonboat") }
