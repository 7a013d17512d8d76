// Package redisclients tries other people's Redis clients on three nodes.
package redisclients

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
