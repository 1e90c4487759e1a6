package main

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
)

// receiveWebhooks implements the script program "receiver ADDR". For each request, it appends a line to
// the file "received": the path, whether the signature matches the file "secret", the message ID and the
// body. It responds with the status in the file "status", or else with 204.
func receiveWebhooks() {
	log.Fatal(http.ListenAndServe(os.Args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		secret, _ := os.ReadFile("secret")
		key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(string(bytes.TrimSpace(secret)), "whsec_"))
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
		signed := slices.Contains(strings.Fields(r.Header.Get("webhook-signature")), "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
		text, _ := os.ReadFile("status")
		status, err := strconv.Atoi(string(bytes.TrimSpace(text)))
		if err != nil {
			status = http.StatusNoContent
		}
		received, err := os.OpenFile("received", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			log.Fatal(err)
		}
		defer received.Close()
		fmt.Fprintf(received, "%s signed=%t %s %s\n", r.URL.Path, signed, r.Header.Get("webhook-id"), body)
		w.Header().Set("Location", "/redirected")
		w.WriteHeader(status)
	})))
}
