// Connection settings: addresses, TLS and the API token. A token is never sent in plain text beyond the loopback interface.

package raftsman

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftsman/raftsman/sdk/go/internal/dns"
)

const (
	defaultAddress = "127.0.0.1:5870"
	// Every running job may have a request in flight.
	idleConnectionsMax = 128
	idleTimeout        = time.Minute
)

type access struct {
	addresses                 []*url.URL
	mode                      TLSMode
	baseTLS                   *tls.Config
	caFile, certFile, keyFile string
	tokenFile                 string
	token                     atomic.Pointer[string]
	lastTLS                   atomic.Pointer[tls.Config]
}

// accessSettings are equal for the clients that reach the same JobTrackers with the same credentials.
type accessSettings struct {
	addresses, caFile, certFile, keyFile, tokenFile, token string
	mode                                                   TLSMode
	baseTLS                                                *tls.Config
}

func (a *access) settings() accessSettings {
	settings := accessSettings{
		addresses: fmt.Sprint(a.addresses), mode: a.mode, baseTLS: a.baseTLS,
		caFile: a.caFile, certFile: a.certFile, keyFile: a.keyFile, tokenFile: a.tokenFile,
	}
	if token := a.token.Load(); token != nil && a.tokenFile == "" {
		settings.token = *token
	}
	return settings
}

// setupError is a TLS problem that retrying the same JobTracker does not solve.
type setupError struct{ error }

func (e setupError) Unwrap() error { return e.error }

func newAccess(config Config) (*access, error) {
	a := &access{
		mode:     cmp.Or(config.TLS, TLSMode(os.Getenv("RAFTSMAN_TLS"))),
		baseTLS:  config.TLSConfig,
		caFile:   cmp.Or(config.CAFile, os.Getenv("RAFTSMAN_CA_FILE")),
		certFile: config.CertFile, keyFile: config.KeyFile, tokenFile: config.TokenFile,
	}
	if a.certFile == "" && a.keyFile == "" {
		a.certFile, a.keyFile = os.Getenv("RAFTSMAN_CERT_FILE"), os.Getenv("RAFTSMAN_KEY_FILE")
	}
	if (a.certFile == "") != (a.keyFile == "") {
		return nil, invalid("cert_file", "a client certificate requires its key; set both CertFile and KeyFile, or neither")
	}
	if a.mode != "" && a.mode != TLSOff && a.mode != TLSPrefer && a.mode != TLSRequire {
		return nil, invalid("tls", "invalid TLS mode %q; use off, prefer or require", a.mode)
	}
	if a.mode != TLSOff {
		if _, err := a.loadTLS(); err != nil {
			return nil, err
		}
	}
	token := string(config.Token)
	if token == "" && a.tokenFile == "" {
		token, a.tokenFile = os.Getenv("RAFTSMAN_TOKEN"), os.Getenv("RAFTSMAN_TOKEN_FILE")
	}
	if a.tokenFile != "" {
		text, err := os.ReadFile(a.tokenFile)
		if err != nil {
			return nil, invalidFile("token_file", err)
		}
		token = string(text)
	}
	token = strings.TrimSpace(token)
	if !isPrintable(token) {
		return nil, invalid("token", "the token contains invalid characters; only printable ASCII without spaces is allowed")
	}
	a.token.Store(&token)
	return a, a.parseAddresses(cmp.Or(config.Addresses, os.Getenv("RAFTSMAN_ADDR"), defaultAddress))
}

func (a *access) parseAddresses(list string) error {
	scheme := "https://"
	if a.mode == TLSOff || a.mode == "" && a.caFile == "" && a.certFile == "" && a.baseTLS == nil && !strings.Contains(list, scheme) {
		scheme = "http://"
	}
	for entry := range strings.SplitSeq(list, ",") {
		text := strings.TrimRight(strings.TrimSpace(entry), "/")
		if text == "" {
			continue
		}
		if !strings.Contains(text, "://") {
			text = scheme + text
		}
		address, err := url.Parse(text)
		if err != nil || address.Host == "" || address.Scheme != "http" && address.Scheme != "https" {
			return invalid("addresses", "address %d of the list is invalid; use host:port, such as %s", len(a.addresses)+1, defaultAddress)
		}
		if a.mode == TLSOff && address.Scheme == "https" || a.mode == TLSRequire && address.Scheme == "http" {
			return invalid("tls", "the TLS mode is %s, but the address is %s; change one of them", a.mode, address.Redacted())
		}
		if address.Scheme == "http" {
			if err := a.allowPlainText(address.Hostname()); err != nil {
				return invalid("addresses", "%v", err)
			}
		}
		a.addresses = append(a.addresses, address)
	}
	if len(a.addresses) == 0 {
		return invalid("addresses", "the list of addresses is empty; use host:port, such as %s", defaultAddress)
	}
	return nil
}

func (a *access) allowPlainText(host string) error {
	hasToken := a.tokenFile != "" || *a.token.Load() != ""
	if hasToken && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return fmt.Errorf("the token would go to %s in plain text: use https:// or RAFTSMAN_CA_FILE", host)
	}
	return nil
}

// currentToken reads the token file again, so that a rotation needs no restart. A file that is being replaced keeps the last token.
func (a *access) currentToken() string {
	if a.tokenFile != "" {
		text, err := os.ReadFile(a.tokenFile)
		if token := strings.TrimSpace(string(text)); err == nil && token != "" && isPrintable(token) {
			a.token.Store(&token)
		}
	}
	return *a.token.Load()
}

func isPrintable(text string) bool {
	return strings.IndexFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) < 0
}

// loadTLS reads the certificate files. If they cannot be loaded, it returns the previous configuration together with the error.
func (a *access) loadTLS() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.baseTLS != nil {
		config = a.baseTLS.Clone()
	}
	if a.caFile != "" {
		pem, err := os.ReadFile(a.caFile)
		if err != nil {
			return a.lastTLS.Load(), invalidFile("ca_file", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return a.lastTLS.Load(), invalid("ca_file", "%s contains no certificate; use the CA's PEM file", a.caFile)
		}
	}
	if a.certFile != "" {
		certificate, err := tls.LoadX509KeyPair(a.certFile, a.keyFile)
		if err != nil {
			return a.lastTLS.Load(), invalidFile("cert_file", err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	config.NextProtos = []string{"http/1.1"}
	a.lastTLS.Store(config)
	return config, nil
}

func (a *access) httpClient() *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext:         a.dial,
			DialTLSContext:      a.dialTLS,
			MaxIdleConnsPerHost: idleConnectionsMax,
			IdleConnTimeout:     idleTimeout,
		},
		CheckRedirect: a.checkRedirect,
	}
}

func (a *access) checkRedirect(request *http.Request, previous []*http.Request) error {
	const redirectsMax = 10
	// Other redirects drop the request's body, and typically lead to a login page.
	keepsRequest := request.Response.StatusCode == http.StatusTemporaryRedirect || request.Response.StatusCode == http.StatusPermanentRedirect
	if !keepsRequest || len(previous) >= redirectsMax || request.URL.Scheme == "http" && previous[0].URL.Scheme == "https" {
		return http.ErrUseLastResponse
	}
	return nil
}

// dial also looks up the other JobTrackers, in preparation for a failover.
func (a *access) dial(ctx context.Context, network, address string) (net.Conn, error) {
	for _, other := range a.addresses {
		dns.LookUpAhead(other.Hostname())
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return dns.Dial(ctx, network, address)
}

// shakeHands opens a TLS connection. It verifies the host's name, whichever IP address it reaches.
func (a *access) shakeHands(ctx context.Context, network, address string) (net.Conn, error) {
	loaded, _ := a.loadTLS() // The files were valid at startup, and a renewal may be in progress.
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if loaded != nil {
		config = loaded.Clone()
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	plain, err := a.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	connection := tls.Client(plain, config)
	if err := connection.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, err
	}
	return connection, nil
}

func (a *access) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	connection, err := a.shakeHands(ctx, network, address)
	var untrusted *tls.CertificateVerificationError
	var plainText tls.RecordHeaderError
	switch {
	case errors.As(err, &untrusted):
		return nil, setupError{fmt.Errorf("the certificate of %s is not trusted (%w); set RAFTSMAN_CA_FILE to its CA", address, err)}
	case !errors.As(err, &plainText):
		return connection, err
	case a.mode != TLSPrefer:
		return nil, setupError{fmt.Errorf("%s does not use TLS; enable it there, or set RAFTSMAN_TLS=prefer", address)}
	}
	host, _, _ := net.SplitHostPort(address)
	if err := a.allowPlainText(host); err != nil {
		return nil, setupError{err}
	}
	return a.dial(ctx, network, address)
}
