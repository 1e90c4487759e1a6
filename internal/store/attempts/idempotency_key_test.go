package attempts

import (
	"strings"
	"testing"

	"github.com/google/uuid"
)

func TestIdempotencyKeyIsANameBasedUUID(t *testing.T) {
	for n := range 200 {
		key := strings.Repeat("k", n)
		want := uuid.NewSHA1(keyNamespace, []byte("tree/task-0000000042.7/"+key)).String()
		if got := IdempotencyKey("tree", "task-0000000042.7", key); got != want {
			t.Fatalf("key of %d bytes: got %s, want %s", n, got, want)
		}
	}
}
