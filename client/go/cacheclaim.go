package meridian

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// defaultTokenClaim is the claim of the tokens of the tenant "default".
const defaultTokenClaim = "token 1"

var (
	tokenTenant      = regexp.MustCompile(`^mr(?:d_[tp]|[sjtb])_([0-9a-f]+)[-_]`)
	alternativeNames = asn1.ObjectIdentifier{2, 5, 29, 17}
)

// claim returns the part of the settings that selects the tenant, as a text that is the same in all SDKs (docs/formats.md). It stays
// the same when a credential is renewed, and has nothing that is secret.
func (c *credentials) claim() (string, error) {
	if c.options.Tenant != "" {
		return "tenant " + c.options.Tenant, nil
	}
	current, err := c.current()
	if err != nil {
		return "", err
	}
	if claim := claimOfToken(current.token); claim != "" || len(current.tls.Certificates) == 0 {
		return claim, nil
	}

	certificate, err := x509.ParseCertificate(current.tls.Certificates[0].Certificate[0])
	if err != nil {
		return "", err
	}
	var names []byte
	for _, extension := range certificate.Extensions {
		if extension.Id.Equal(alternativeNames) {
			names, err = asn1.Marshal(extension.Value)
		}
	}
	return fmt.Sprintf("certificate %x%x", certificate.RawSubject, names), err
}

// claimOfToken is empty for other tokens, such as that of an agent. Their hash could be guessed.
func claimOfToken(token string) string {
	if found := tokenTenant.FindStringSubmatch(token); found != nil {
		return "token " + found[1]
	}
	parts := strings.Split(token, ".")
	if len(parts) < 2 {
		return ""
	}
	var claims struct {
		Issuer   string          `json:"iss"`
		Subject  string          `json:"sub"`
		Audience json.RawMessage `json:"aud"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(parts[1], "="))
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return ""
	}

	// It is a text, a list of texts, or absent.
	audiences := []string{""}
	if json.Unmarshal(claims.Audience, &audiences[0]) != nil {
		_ = json.Unmarshal(claims.Audience, &audiences)
	}
	return fmt.Sprintf("jwt %s %s %s", claims.Issuer, claims.Subject, strings.Join(audiences, ","))
}
