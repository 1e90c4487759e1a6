package caller

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
)

type callKey struct{}

// WithCall returns a context for one request of an HTTP client's call. All requests of the call have the same ID.
func WithCall(ctx context.Context, id string) context.Context {
	return context.WithValue(ctx, callKey{}, fmt.Sprintf("%.10x.", sha256.Sum256([]byte(id))))
}

// InCall returns a submit's random ID with the prefix "CALL.", if ctx comes from [WithCall]. Otherwise it returns the ID.
func InCall(ctx context.Context, submitID string) string {
	prefix, _ := ctx.Value(callKey{}).(string)
	return prefix + submitID
}

// CallOf returns the call that [InCall] has added to a submit's ID, or "".
func CallOf(submitID string) string {
	return submitID[:max(0, strings.IndexByte(submitID, '.'))]
}
