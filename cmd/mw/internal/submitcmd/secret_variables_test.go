package submitcmd

import (
	"strings"
	"testing"
)

func TestNumbersOfTokensAreNotSecrets(t *testing.T) {
	for pair, want := range map[string]bool{
		"MAX_TOKENS=512": false, "max_new_tokens=-1": false, "TOKEN_LIMIT=8000": false, "TOKENIZERS_PARALLELISM=false": false,
		"API_TOKENS=abc,def": true, "OTP_TOKEN=123456": true, "TOKENIZER_API_KEY=abc": true, "SECRET_TOKENS=1": true, "TOKENS=123456789012": true,
		"TOKENIZER=https://ada:pw@host/x": true,
	} {
		name, value, _ := strings.Cut(pair, "=")
		if got := isSecret(name, value); got != want {
			t.Errorf("isSecret(%s) = %t, want %t", pair, got, want)
		}
	}
}
