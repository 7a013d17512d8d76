package node

import (
	"fmt"
	"testing"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// The files of all partitions stay open. Opening one reads all of it, which no request should wait for twice.
func TestStoreFilesStayOpen(t *testing.T) {
	const partitions = 4 * leastStoreFiles
	if socket.Files() < 2*(partitions+otherFiles) {
		t.Skip("the limit of open files is too low")
	}
	n := testNode(t, Config{Name: "n1", Dir: testenv.TempDir(t), Replicas: 1, Partitions: partitions})
	for i := range 4 * partitions { // they reach 98 % of the partitions
		if err := n.KV().Put(t.Context(), "default", fmt.Append(nil, i), nil, kv.Options{}); err != nil {
			t.Fatal(err)
		}
	}
	if stats, _ := n.core.Load().vnodes.Stats(); stats.OpenFiles < partitions*9/10 {
		t.Errorf("%d files of %d partitions are open", stats.OpenFiles, partitions)
	}
}
