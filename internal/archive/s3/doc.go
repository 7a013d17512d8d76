// Package s3 is the store.Store of an S3 bucket, over the AWS SDK. Only the command line imports it.
//
// Credentials, profile, region and endpoint come from the AWS_* variables and files, as in other tools. Every request
// goes through one retry loop, which also ends a try that makes no progress. A download that breaks off resumes at its
// offset. Each upload marks its object with a random token, by which it recognizes it after a lost reply.
//
// A listing relies on no order of the server's: it reads one folder at a time, whole, and sorts that.
//
// The package starts no goroutine, and never replaces an object.
package s3
