package seal

import (
	"context"
	"crypto/sha256"
	"encoding/hex"

	"github.com/mwqueue/mw/task"
)

// A TokenID identifies an API token without revealing its secret. The zero value means no token.
//
// NB: a TokenID must be shorter than a hash, so that no version mistakes it for the hash of an array's values.
type TokenID [12]byte

// NewTokenID derives an ID from a text that is unique to a token.
func NewTokenID(unique string) TokenID {
	sum := sha256.Sum256([]byte("token id\n" + unique))
	return TokenID(sum[:])
}

// String returns the ID in hexadecimal.
func (id TokenID) String() string { return hex.EncodeToString(id[:]) }

// TokenOf returns the token that submitted the task with the given seal. It does not verify the seal.
func TokenOf(seal string) TokenID {
	_, token := splitValues(seal)
	return token
}

// Unsigned returns a seal that only names a token. It never verifies, so it is for a task that runs nothing itself.
func Unsigned(token TokenID) string { return ".." + joinValues(nil, token) }

// splitValues decodes the third part of a seal.
func splitValues(seal string) (sums []byte, token TokenID) {
	_, _, values := split(seal)
	sums, _ = encoding.DecodeString(values) // A malformed seal fails its verification.
	if len(sums)%hashSize != len(token) {
		return sums, token
	}
	end := len(sums) - len(token)
	return sums[:end], TokenID(sums[end:])
}

// joinValues encodes the third part of a seal.
func joinValues(sums []byte, token TokenID) string {
	if token != (TokenID{}) {
		sums = append(sums, token[:]...)
	}
	return encoding.EncodeToString(sums)
}

// Transfer returns a copy of the spec in which the valid seals of the task and its hooks name another token.
func (k Key) Transfer(spec task.Spec, token TokenID) task.Spec {
	transfer := func(s task.Spec) string {
		if k.Verify(s) != nil {
			return s.Seal
		}
		sums, _ := splitValues(s.Seal)
		return k.sealOf(s, joinValues(sums, token))
	}
	spec.Seal = transfer(spec)
	return sealHooks(spec, transfer)
}

// A Submitter is the token of an API request.
type Submitter struct {
	Token TokenID

	// Permits, if set, returns an error for a task that the token must not create.
	Permits func(task.Spec) error
}

type submitterKey struct{}

// WithSubmitter returns a context whose tasks are submitted by s.
func WithSubmitter(ctx context.Context, s Submitter) context.Context {
	return context.WithValue(ctx, submitterKey{}, s)
}

// SubmitterFrom returns the submitter that [WithSubmitter] stored in ctx, or the zero Submitter.
func SubmitterFrom(ctx context.Context) Submitter {
	s, _ := ctx.Value(submitterKey{}).(Submitter)
	return s
}
