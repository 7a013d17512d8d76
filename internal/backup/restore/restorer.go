package restore

import "github.com/ringcore/ringcore/internal/backup/backupclient"

// Restorer stores backups and archives in one cluster.
type Restorer struct {
	// Keys narrows what Partitions stores of kv.
	Keys Keys

	client *backupclient.Client
}

// Into returns a Restorer of all keys, for the cluster that client calls.
func Into(client *backupclient.Client) *Restorer { return &Restorer{client: client} }
