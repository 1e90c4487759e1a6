package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
)

// Package access writes these blocks to a server's access file after a rotation, and explains them.
const (
	linkBlockType   = "MW AUTHORITY LINK"
	issuerBlockType = "MW API ISSUER"
	agentBlockType  = "MW AGENT LEAF"
)

// maxJavaChain is the default of jdk.tls.maxCertificateChainLength. Java rejects a longer chain even if it trusts the CA.
const maxJavaChain = 10

// addAuthorityLinks extends the chain from an access file, so that a CA certificate from before a rotation verifies it.
// It does not change the chain from another PEM file.
func addAuthorityLinks(pair *tls.Certificate, files Files) error {
	text, err := os.ReadFile(files.Cert)
	if err != nil {
		return fmt.Errorf("certs: %w", err)
	}
	blocks := make(map[string][][]byte)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks[block.Type] = append(blocks[block.Type], block.Bytes)
	}
	chain, links := pair.Certificate, blocks[linkBlockType]
	firstRoot := slices.IndexFunc(chain, isRoot)
	if firstRoot < 1 || len(links) == 0 {
		return nil
	}
	head := chain[:1]
	switch agent := blocks[agentBlockType]; {
	case files.CA != "": // Only ZooKeeper's ports verify their clients, which are often Java programs.
		links = links[:min(len(links), max(0, maxJavaChain-len(chain)))]
	case len(agent) == 1:
		head = slices.Concat(agent, blocks[issuerBlockType])
	}
	// The roots come last. OpenSSL follows the first certificate that has the issuer's name, and stops at a root.
	pair.Certificate = slices.Concat(head, chain[1:firstRoot], links, chain[firstRoot:])
	leaf, err := x509.ParseCertificate(head[0])
	if err != nil || !bytes.Equal(leaf.RawSubjectPublicKeyInfo, pair.Leaf.RawSubjectPublicKeyInfo) {
		return fmt.Errorf("certs: %s is damaged, or was replaced while it was read", files.Cert)
	}
	pair.Leaf = leaf
	return nil
}

func isRoot(der []byte) bool {
	c, err := x509.ParseCertificate(der)
	return err == nil && bytes.Equal(c.RawIssuer, c.RawSubject)
}
