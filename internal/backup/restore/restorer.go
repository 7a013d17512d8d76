package restore

import "github.com/ringcore/ringcore/internal/backup/backupclient"

// Restorer stores backups and archives in one cluster.
type Restorer struct {
	// Keys narrows what Partitions stores of kv.
	Keys Keys
	// Partial lets a standby skip the services that it cannot import. It needs admin.StandbyView.Partial.
	Partial bool

	client *backupclient.Client
}

// Into returns a Restorer of all keys, for the cluster that client calls.
func Into(client *backupclient.Client) *Restorer { return &Restorer{client: client} }
