package meridian

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
)

// Secret is a secret that prints only its name, in logs, errors and JSON as well.
type Secret struct {
	name    string
	version uint64
	value   []byte
}

// SecretGet reads a secret such as checkout/db/password, or checkout/db/password@prod for an environment.
func (c *Client) SecretGet(ctx context.Context, name string) (Secret, error) {
	c.warnOfGeneralSecret(name)
	call := jsonRequest(http.MethodPost, "/v1/secrets/get", map[string]string{"name": name})
	call.expects, call.allowsStale = `"value"`, true
	found, err := c.members.do(ctx, call)
	if err != nil {
		return Secret{}, err
	}
	if isFromCutOffMember(found.headers) {
		c.log().Warn("meridian: a secret may be stale: the member is cut off from its cluster", "secret", name)
	}
	secret, err := readSecret(name, found.body)
	if err != nil {
		return Secret{}, err
	}
	return *secret, nil
}

// SecretLive reads a secret, and follows it like a document: a new version replaces the value and calls the callbacks. The cache is a
// folder as in [Target]; if it is empty, that of MERIDIAN_CACHE.
func (c *Client) SecretLive(ctx context.Context, name, cache string) (*Live[Secret], error) {
	c.warnOfGeneralSecret(name)
	all := Config{client: c, application: "$secret", target: Target{Cache: cmp.Or(cache, c.defaults.Cache)}}
	parse := func(body []byte) (*Secret, error) { return readSecret(name, body) }
	// One invalid name would end the stream of all secrets.
	if !secretName.MatchString(name) {
		return nil, invalidArgument("%q is not the name of a secret, such as checkout/db@prod", name)
	}
	live := newLive(Document{config: all, name: name, kind: secretKind}, parse, liveOptions[Secret]{})
	err := live.follower.open(ctx, false)
	if err != nil && strings.Contains(err.Error(), `"$secret"`) {
		return nil, &Error{Code: asError(err).Code, Message: "following a secret needs members and agents of version 0.2", Hint: "upgrade them, or use SecretGet", cause: err}
	}
	if err != nil {
		return nil, err
	}
	return live, nil
}

// warnOfGeneralSecret warns once if a program with an environment reads the general value of a secret.
func (c *Client) warnOfGeneralSecret(name string) {
	if environment := c.defaults.Environment; environment != "" && !strings.Contains(name, "@") {
		c.secretWarning.Do(func() {
			c.log().Warn("meridian: MERIDIAN_ENVIRONMENT does not apply to secrets; for the value of that environment, read " + name + "@" + environment)
		})
	}
}

var secretName = regexp.MustCompile(`^[[:alnum:]][\w.-]{0,62}(/[[:alnum:]][\w.-]{0,62})+(@[[:alnum:]][\w.-]{0,62})?$`)

func readSecret(name string, body []byte) (*Secret, error) {
	var secret struct {
		Value   []byte      `json:"value"`
		Version json.Number `json:"version"`
	}
	if json.Unmarshal(body, &secret) != nil {
		return nil, &Error{Code: CodeUnavailable, Message: "the answer for the secret " + name + " cannot be read"}
	}
	version, _ := secret.Version.Int64()
	return &Secret{name: name, version: uint64(version), value: secret.Value}, nil
}

// Name returns the name with which the secret was read.
func (s Secret) Name() string { return s.name }

// Version returns the number of the version.
func (s Secret) Version() uint64 { return s.version }

// Value returns the secret itself.
func (s Secret) Value() []byte { return s.value }

// String returns the name.
func (s Secret) String() string { return "secret " + s.name }

// Format writes the name for every verb, also %#v and %x.
func (s Secret) Format(state fmt.State, _ rune) { _, _ = fmt.Fprint(state, s.String()) }

// MarshalText writes the name.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// LogValue returns the name.
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }
