package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// A credentialSource is a provider of credentials, with its name for messages.
type credentialSource struct {
	name string
	credentials.Provider
}

// credentialSources returns the sources in the order of the AWS tools: the environment, the shared
// credentials file, and the role of the pod, container or instance.
func credentialSources() []credentialSource {
	all := []credentialSource{
		{"AWS environment variables", &credentials.EnvAWS{}},
		{"MinIO environment variables", &credentials.EnvMinio{}},
		{"AWS profile", &credentials.FileAWSCredentials{}},
	}
	role := cmp.Or(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"),
		os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
	switch {
	case role != "":
		client := &http.Client{Timeout: 10 * time.Second}
		all = append(all, credentialSource{"role of the pod or container", &credentials.IAM{Client: client}})
	case !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		// Outside a cloud, the metadata service does not respond at all.
		client := &http.Client{Timeout: time.Second, Transport: &http.Transport{}}
		all = append(all, credentialSource{"instance role", &credentials.IAM{Client: client}})
	}
	return all
}

// A credentialChain uses the first source that has credentials, or else anonymous access. Unlike the
// library's chain, it keeps the errors of its sources. The library serializes the calls of its
// exported methods.
type credentialChain struct {
	sources     []credentialSource
	current     credentials.Provider // nil for anonymous access
	description atomic.Value         // a string
}

// describe names the source in use, and the errors of the sources before it.
func (c *credentialChain) describe() string {
	text, _ := c.description.Load().(string)
	return text
}

func (c *credentialChain) IsExpired() bool { return c.current != nil && c.current.IsExpired() }

func (c *credentialChain) Retrieve() (credentials.Value, error) {
	return c.RetrieveWithCredContext(nil)
}

func (c *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	failures := ""
	for _, source := range c.sources {
		value, err := source.RetrieveWithCredContext(cc)
		switch {
		case err != nil:
			failures += source.describeFailure(err)
		case value.AccessKeyID != "" && value.SecretAccessKey != "":
			c.current = source.Provider
			c.description.Store("credentials from the " + source.name + failures)
			return value, nil
		case value.AccessKeyID != "" || value.SecretAccessKey != "":
			failures += source.describeFailure(errors.New("the key ID and the secret key must both be set"))
		}
	}
	if c.current != nil { // a failed renewal is temporary, unlike the denial of an anonymous request
		return credentials.Value{}, errors.New("cannot renew the credentials" + failures)
	}
	c.description.Store("no credentials were found" + failures)
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// describeFailure formats a source's error. It returns "" if the source is merely not configured.
func (s credentialSource) describeFailure(err error) string {
	text := err.Error()
	if _, isProfile := s.Provider.(*credentials.FileAWSCredentials); isProfile {
		pathErr, _ := errors.AsType[*fs.PathError](err)
		noFile := pathErr != nil && pathErr.Op == "open" && errors.Is(err, fs.ErrNotExist)
		if noFile && os.Getenv("AWS_PROFILE") == "" || text == `section "default" does not exist` {
			return ""
		}
		if pathErr == nil && strings.Contains(text, "key") { // a syntax error quotes its line, which may hold a secret
			text, _, _ = strings.Cut(text, ": ")
		}
	}
	return fmt.Sprintf("; %s: %s", s.name, text)
}
