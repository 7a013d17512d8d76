package base

import (
	"net/url"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// AddressFlags say where a key lives.
type AddressFlags struct{ service, Bucket string }

// Register adds --service and --bucket to cmd.
func (f *AddressFlags) Register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.service, "service", codec.Service, "service that the key belongs to")
	cmd.Flags().StringVarP(&f.Bucket, "bucket", "b", "default", "bucket; empty by default for a service other than kv")
}

// Custom reports whether the service is another than kv.
func (f *AddressFlags) Custom() bool { return f.service != "" && f.service != codec.Service }

// Query returns the parameters that locate key.
func (f *AddressFlags) Query(cmd *cobra.Command, key string) url.Values {
	q := url.Values{"bucket": {f.Bucket}, "key": {key}}
	if f.Custom() {
		q.Set("service", f.service)
		if !cmd.Flags().Changed("bucket") {
			q.Del("bucket")
		}
	}
	return q
}

// CheckAnswer refuses the answer of an older node, which ignores the service and locates a key of kv.
func (f *AddressFlags) CheckAnswer(service string) error {
	if !f.Custom() || service == f.service {
		return nil
	}
	return Failf(ExitRefused, "upgrade it, or name a newer node with --endpoint", "this node's version locates only the keys of kv")
}
