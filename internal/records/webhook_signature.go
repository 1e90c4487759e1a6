package records

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	secretPrefix = "whsec_"

	// rotationOverlap is how long messages are also signed with a replaced secret.
	rotationOverlap = 24 * time.Hour
)

// WebhookSecrets holds the signing secrets of an allowed host. It is the data of the host's znode.
//
//mw:record Webhook host: The data of /webhooks/hosts/<host>.
type WebhookSecrets struct {
	Secret string `json:"secret"` // "whsec_" and 32 bytes in base64

	Previous      string    `json:"previous,omitempty"`      // the secret before a rotation
	PreviousUntil time.Time `json:"previous_until,omitzero"` // until this time, messages are also signed with Previous
}

// NewWebhookSecret returns a random signing secret.
func NewWebhookSecret() string {
	key := make([]byte, 32)
	rand.Read(key)
	return secretPrefix + base64.StdEncoding.EncodeToString(key)
}

// Rotate returns the secrets after the current secret has been replaced.
func (s WebhookSecrets) Rotate(secret string, now time.Time) WebhookSecrets {
	return WebhookSecrets{Secret: secret, Previous: s.Secret, PreviousUntil: now.Add(rotationOverlap).UTC()}
}

// Sign returns the value of the header webhook-signature for a message that is sent at the given time.
func (s WebhookSecrets) Sign(id string, at time.Time, body []byte) (string, error) {
	secrets := []string{s.Secret}
	if s.Previous != "" && at.Before(s.PreviousUntil) {
		secrets = append(secrets, s.Previous)
	}
	var signatures []string
	for _, secret := range secrets {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, secretPrefix))
		if err != nil || len(key) == 0 {
			return "", errors.New(`the host's signing secret is corrupt; replace it with "mw webhook allow --rotate"`)
		}
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%d.%s", id, at.Unix(), body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return strings.Join(signatures, " "), nil
}
