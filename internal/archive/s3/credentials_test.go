package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// useCredentialsFile has the SDK read only the file that it returns, and send to endpoint.
func useCredentialsFile(t *testing.T, endpoint string) (file string) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	file = filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ENDPOINT_URL", endpoint)
	t.Setenv("AWS_ENDPOINT_URL_STS", endpoint) // the client that assumes a role ignores the other
	t.Setenv("AWS_CONFIG_FILE", file+".none")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	return file
}

// TestRotatedCredentialsAreRead sends nothing.
func TestRotatedCredentialsAreRead(t *testing.T) {
	file := useCredentialsFile(t, "http://127.0.0.1:1")
	bubble.Run(t, func(t *testing.T) {
		var f store.Folder
		for _, id := range []string{"first", "second"} {
			err := os.WriteFile(file, []byte("[default]\naws_access_key_id = "+id+"\naws_secret_access_key = secret\n"), 0o600)
			if err == nil && f.Store == nil {
				f, err = Open(t.Context(), "s3://b")
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			got, err := f.Store.(*bucket).client.Options().Credentials.Retrieve(t.Context())
			if got.AccessKeyID != id {
				t.Errorf("it uses %q, want %q: %v", got.AccessKeyID, id, err)
			}
		}
	})
}

// roleService is a mock of STS. It lets one key assume a role, with credentials that have expired when they arrive.
type roleService struct{ key atomic.Value }

func (s *roleService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, _ := s.key.Load().(string)
	if !strings.Contains(r.Header.Get("Authorization"), "Credential="+key+"/") {
		http.Error(w, "<ErrorResponse><Error><Code>InvalidClientTokenId</Code></Error></ErrorResponse>", http.StatusForbidden)
		return
	}
	fmt.Fprintf(w, "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>role of %s</AccessKeyId>"+
		"<SecretAccessKey>secret</SecretAccessKey><SessionToken>token</SessionToken><Expiration>2000-01-01T00:00:00Z</Expiration>"+
		"</Credentials></AssumeRoleResult></AssumeRoleResponse>", key)
}

// When the SDK cannot renew a role's credentials, it returns the expired ones and no error.
func TestRotatedKeyOfARoleIsRead(t *testing.T) {
	service := new(roleService)
	server := httptest.NewServer(service)
	defer server.Close()
	file := useCredentialsFile(t, server.URL)
	t.Setenv("AWS_REGION", "us-east-1")
	const profiles = "[default]\nrole_arn = arn:aws:iam::123456789012:role/archiver\nsource_profile = key\n" +
		"[key]\naws_access_key_id = %s\naws_secret_access_key = secret\n"
	var f store.Folder
	for _, id := range []string{"first", "second"} {
		service.key.Store(id)
		err := os.WriteFile(file, fmt.Appendf(nil, profiles, id), 0o600)
		if err == nil && f.Store == nil {
			f, err = Open(t.Context(), "s3://b")
		}
		if err != nil {
			t.Fatal(err)
		}
		cache := f.Store.(*bucket).client.Options().Credentials.(*aws.CredentialsCache)
		cache.Invalidate() // as after rereadEvery
		if got, err := cache.Retrieve(t.Context()); got.AccessKeyID != "role of "+id {
			t.Errorf("it uses %q, want the role of %q: %v", got.AccessKeyID, id, err)
		}
	}
}
