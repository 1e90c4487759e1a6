package seal

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// An encrypted environment carries a submitter's variables to the worker, without revealing them to
// readers of the queue. The client encrypts them with the cluster's public key, using HPKE (RFC 9180).
// The ciphertext is bound to the task's owner and command, so a copy in another task cannot be
// decrypted.

// MaxEnvironment is the maximum size of an environment before compression, in bytes.
const MaxEnvironment = 1 << 20

// ErrEnvironment reports that an encrypted environment does not belong to its task.
var ErrEnvironment = errors.New("the task's environment cannot be decrypted, because the task or the cluster's environment key changed after the submit; submit the task again")

func environmentKEM() hpke.KEM { return hpke.DHKEM(ecdh.X25519()) }

// EncryptEnvironment returns the value for spec.EncryptedEnv. The entries have the form NAME=VALUE.
// The spec must be final, including its owner.
func EncryptEnvironment(publicKey []byte, spec task.Spec, entries []string) (string, error) {
	key, err := environmentKEM().NewPublicKey(publicKey)
	if err != nil {
		return "", fmt.Errorf("the cluster's environment key is damaged: %w", err)
	}
	plain := strings.Join(entries, "\x00")
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestSpeed) // The level is valid, and a buffer accepts every write.
	_, _ = io.WriteString(w, plain)
	_ = w.Close()
	sealed, err := hpke.Seal(key, hpke.HKDFSHA256(), hpke.AES128GCM(), bindingOf(spec), packed.Bytes())
	text := encoding.EncodeToString(sealed)
	if len(plain) > MaxEnvironment || len(text) > task.MaxEncryptedEnv {
		return "", fmt.Errorf("the environment is too large (%d KiB): unset large variables, or export only some", len(plain)>>10)
	}
	return text, err
}

// DecryptEnvironment returns the entries in spec.EncryptedEnv, or [ErrEnvironment].
func DecryptEnvironment(privateKey []byte, spec task.Spec) (entries []string, err error) {
	key, keyErr := environmentKEM().NewPrivateKey(privateKey)
	sealed, textErr := encoding.DecodeString(spec.EncryptedEnv)
	if keyErr != nil || textErr != nil {
		return nil, ErrEnvironment
	}
	packed, err := hpke.Open(key, hpke.HKDFSHA256(), hpke.AES128GCM(), bindingOf(spec), sealed)
	if err != nil {
		return nil, ErrEnvironment
	}
	plain, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(packed)), MaxEnvironment+1))
	if err != nil || len(plain) > MaxEnvironment {
		return nil, ErrEnvironment
	}
	for entry := range strings.SplitSeq(string(plain), "\x00") {
		if strings.IndexByte(entry, '=') > 0 {
			entries = append(entries, entry)
		}
	}
	return entries, nil
}

// bindingOf returns a hash of the fields that decide what can read a task's environment.
func bindingOf(spec task.Spec) []byte {
	spec = Covered(spec)
	spec.EncryptedEnv, spec.Name, spec.Array = "", "", nil
	spec.Parent, spec.Depth = "", 0 // A submit from within a task sets them after the encryption.
	sum := sha256.Sum256(spec.Encode())
	return sum[:]
}

// EnsureEnvironmentKey returns the cluster's public key, and creates a missing key pair. With access
// files, creating the pair requires the master role.
func EnsureEnvironmentKey(ctx context.Context, s *coordinator.Session) (publicKey []byte, err error) {
	err = zkretry.InSession(s, coordinator.ErrNodeExists).Do(ctx, func(s *coordinator.Session) error {
		stored, _, err := s.Get(ctx, secret.EnvironmentKeyPath)
		if publicKey = stored; !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		key, err := ecdh.X25519().GenerateKey(nil)
		if err != nil {
			return err
		}
		_, err = s.Multi(ctx,
			coordinator.CreateOp(secret.EnvironmentKeyPath, key.PublicKey().Bytes(), coordinator.Persistent),
			coordinator.CreateOp(secret.PrivateEnvironmentKeyPath, key.Bytes(), coordinator.Persistent))
		if err != nil {
			return fmt.Errorf("create the environment key: %w", err)
		}
		publicKey = key.PublicKey().Bytes()
		return nil
	})
	if err != nil && ctx.Err() != nil { // An interrupted submit has sent no task yet, so its outcome is known.
		return nil, context.Cause(ctx)
	}
	return publicKey, err
}
