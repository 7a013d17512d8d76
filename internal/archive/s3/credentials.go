package s3

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go/logging"
)

// rereadEvery is how long credentials count that name no expiry.
const rereadEvery = 30 * time.Second

func loadConfig(ctx context.Context) (aws.Config, error) {
	return config.LoadDefaultConfig(ctx, config.WithLogger(logging.Nop{}))
}

// rereading returns credentials that follow their files. The SDK reads those once, and an archiver runs for longer
// than a key lasts.
func rereading(first aws.CredentialsProvider) aws.CredentialsProvider {
	source := first // the cache makes one call at a time
	stale := false
	return aws.NewCredentialsCache(aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
		if stale {
			if cfg, err := loadConfig(ctx); err == nil { // else the files are being replaced
				source = cfg.Credentials
			}
		}
		credentials, err := source.Retrieve(ctx)
		stale = err != nil || !credentials.CanExpire || credentials.Expired() // the SDK returns expired ones that it cannot renew
		if stale {
			credentials.CanExpire = true
			credentials.Expires = time.Now().Add(rereadEvery)
		}
		return credentials, err
	}))
}
