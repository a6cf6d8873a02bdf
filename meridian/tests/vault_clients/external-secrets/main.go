// Command external-secrets reads and pushes secrets with the provider for Vault of External Secrets Operator,
// as the operator's controllers call it. The SecretStore and the first ExternalSecret are those of
// the page that the argument names, docs/kubernetes.md.
//
// No Kubernetes cluster takes part: the Secrets with the token and the authority are in memory.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"

	esv1 "github.com/external-secrets/external-secrets/apis/externalsecrets/v1"
	"github.com/external-secrets/external-secrets/apis/externalsecrets/v1alpha1"
	"github.com/external-secrets/external-secrets/providers/v1/vault"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"
)

const kubeconfig = `
current-context: test
contexts: [{name: test, context: {cluster: test}}]
clusters: [{name: test, cluster: {server: %q}}]
`

// Without an API server, the JWT of the service account comes from a Secret.
const (
	withToken = `{tokenSecretRef: {name: meridian-token, key: token}}`
	withJWT   = `{kubernetes: {mountPath: kubernetes, role: shop, secretRef: {name: meridian-token, key: token}}}`
)

type reference = esv1.ExternalSecretDataRemoteRef

// kubernetes has the entries of Secrets by their names. The provider only calls Get.
type kubernetes struct {
	client.Client
	secrets map[string]map[string][]byte
}

func (k kubernetes) Get(
	_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption,
) error {
	secret, isSecret := into.(*corev1.Secret)
	if !isSecret || k.secrets[key.Name] == nil {
		return fmt.Errorf("there is no %T %s", into, key)
	}
	secret.Data = k.secrets[key.Name]
	return nil
}

// nameAPIServer writes the kubeconfig that the provider needs even if it logs in with a token.
// It names a local server that must get no request.
func nameAPIServer(folder string) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, got *http.Request) {
		log.Fatalf("the provider has asked Kubernetes for %s", got.URL)
	}))
	file := filepath.Join(folder, "kubeconfig")
	must("kubeconfig", os.WriteFile(file, fmt.Appendf(nil, kubeconfig, server.URL), 0o600))
	must("kubeconfig", os.Setenv("KUBECONFIG", file))
}

// documented returns the objects of the page's example, with the address of the member.
func documented(page string) (store esv1.SecretStore, secret esv1.ExternalSecret) {
	text, err := os.ReadFile(page)
	must("the page", err)
	example := regexp.MustCompile("(?s)```yaml\n(apiVersion: external-secrets.io/.*?)---\n(.*?)```")
	objects := example.FindSubmatch(text)
	if objects == nil {
		log.Fatalf("%s has no example with a SecretStore and an ExternalSecret", page)
	}
	must("the SecretStore", yaml.UnmarshalStrict(objects[1], &store))
	must("the ExternalSecret", yaml.UnmarshalStrict(objects[2], &secret))
	store.Namespace = "shop"
	store.Spec.Provider.Vault.Server = os.Getenv("VAULT_ADDR")
	return store, secret
}

// forgetVariables removes what HashiCorp's client would read by itself: the operator has only the
// SecretStore.
func forgetVariables() {
	for _, name := range []string{"ADDR", "CACERT", "NAMESPACE", "TOKEN"} {
		must(name, os.Unsetenv("VAULT_"+name))
	}
}

// connect returns a client if the status of the store would be `Ready`.
func connect(
	store *esv1.SecretStore, auth, token string, authority []byte,
) (esv1.SecretsClient, error) {
	store.Spec.Provider.Vault.Auth = nil
	must("the login", yaml.UnmarshalStrict([]byte(auth), &store.Spec.Provider.Vault.Auth))
	cluster := kubernetes{secrets: map[string]map[string][]byte{
		"meridian-token": {"token": []byte(token)},
		"meridian-tls":   {"ca.crt": authority},
	}}
	provider := vault.NewProvider()
	_, err := provider.ValidateStore(store)
	must("admission of the store", err)
	secrets, err := provider.NewClient(context.Background(), store, cluster, store.Namespace)
	if err != nil {
		return nil, err
	}
	result, err := secrets.Validate()
	if err == nil && result != esv1.ValidationResultReady {
		err = fmt.Errorf("the store is %s", result)
	}
	return secrets, err
}

func must(what string, err error) {
	if err != nil {
		log.Fatalf("%s: %v", what, err)
	}
}

func expect(what string, found, expected any, err error) {
	must(what, err)
	if !reflect.DeepEqual(found, expected) {
		log.Fatalf("%s: expected %q, found %q", what, expected, found)
	}
}

func expectRefusal(what string, err error, status int) {
	if err == nil || !strings.Contains(err.Error(), fmt.Sprint("Code: ", status)) {
		log.Fatalf("%s: expected status %d, found %v", what, status, err)
	}
}

func checkReads(ctx context.Context, secrets esv1.SecretsClient, extract reference) {
	both := map[string][]byte{"user": []byte("app"), "password": []byte("second")}
	entries, err := secrets.GetSecretMap(ctx, extract)
	expect("dataFrom.extract", entries, both, err)

	value, err := secrets.GetSecret(ctx, reference{Key: "shop/db", Property: "password"})
	expect("data with a property", string(value), "second", err)
	first := reference{Key: "shop/db/password", Property: "value", Version: "1"}
	value, err = secrets.GetSecret(ctx, first)
	expect("an earlier version", string(value), "first", err)
	value, err = secrets.GetSecret(ctx, reference{
		Key:            "shop/db/password",
		Property:       "current_version",
		MetadataPolicy: esv1.ExternalSecretMetadataPolicyFetch,
	})
	expect("metadataPolicy: Fetch", string(value), "2", err)

	object, err := json.Marshal(map[string]string{"user": "app", "password": "second"})
	must("JSON", err)
	path, name := "shop", esv1.FindName{RegExp: "db$"}
	entries, err = secrets.GetAllSecrets(ctx, esv1.ExternalSecretFind{Path: &path, Name: &name})
	expect("dataFrom.find with a path", entries, map[string][]byte{"shop/db": object}, err)
}

func checkFailures(ctx context.Context, secrets esv1.SecretsClient) {
	// With `deletionPolicy: Delete`, this error and no other removes the Secret of Kubernetes.
	_, err := secrets.GetSecret(ctx, reference{Key: "shop/nothing"})
	if !errors.Is(err, esv1.NoSecretErr) {
		log.Fatalf("a missing secret: found %v", err)
	}
	_, err = secrets.GetSecret(ctx, reference{Key: "billing/db"})
	expectRefusal("a secret without permission", err, http.StatusForbidden)
}

// checkPush writes twice: the operator only replaces secrets that have its custom metadata.
func checkPush(ctx context.Context, secrets esv1.SecretsClient) {
	remote := v1alpha1.PushSecretRemoteRef{RemoteKey: "pushed/db", Property: "password"}
	data := v1alpha1.PushSecretData{Match: v1alpha1.PushSecretMatch{SecretKey: "key", RemoteRef: remote}}
	pushed := reference{Key: "pushed/db", Property: "password"}
	for _, password := range []string{"first", "second"} {
		source := corev1.Secret{Data: map[string][]byte{"key": []byte(password)}}
		must("PushSecret", secrets.PushSecret(ctx, &source, data))
		value, err := secrets.GetSecret(ctx, pushed)
		expect("a pushed secret", string(value), password, err)
	}
	must("deleting a pushed secret", secrets.DeleteSecret(ctx, remote))
	if _, err := secrets.GetSecret(ctx, pushed); !errors.Is(err, esv1.NoSecretErr) {
		log.Fatalf("a deleted secret: found %v", err)
	}
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: external-secrets PAGE SCRATCH_FOLDER")
	}
	ctx := context.Background()
	nameAPIServer(os.Args[2])
	store, secret := documented(os.Args[1])
	token := os.Getenv("VAULT_TOKEN")
	authority, err := os.ReadFile(os.Getenv("VAULT_CACERT"))
	must("the authority", err)
	forgetVariables()

	// The operator creates and closes a client for each refresh, which must not end the token.
	for range 2 {
		secrets, err := connect(&store, withToken, token, authority)
		must("status of the store", err)
		checkReads(ctx, secrets, *secret.Spec.DataFrom[0].Extract)
		checkFailures(ctx, secrets)
		must("closing the client", secrets.Close(ctx))
	}
	_, err = connect(&store, withToken, "invalid", authority)
	expectRefusal("status of a store with an invalid token", err, http.StatusForbidden)

	jwt, err := os.ReadFile(os.Getenv("JWT_FILE"))
	must("the JWT", err)
	secrets, err := connect(&store, withJWT, string(jwt), authority)
	must("status of a store that logs in", err)
	checkPush(ctx, secrets)
	must("closing the client", secrets.Close(ctx))
}
