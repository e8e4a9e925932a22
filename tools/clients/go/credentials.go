package holdfast

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"
)

var errSlowToken = errors.New("the token function timed out")

// basicAuthorization ignores final line breaks, which a value from a secret file often has.
func basicAuthorization(username, password string) string {
	login := strings.TrimRight(username, "\r\n") + ":" + strings.TrimRight(password, "\r\n")
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(login))
}

// credentials returns the Authorization header, or "" if the client has no credentials. The token
// function has the time limit timeout. After patience, the result is errSlowToken, and the function
// continues in the background, where its token still serves later requests.
func (c *Client) credentials(ctx context.Context, timeout, patience time.Duration) (string, error) {
	if header := c.authorization.Load().(string); header != "" || c.tokenFunc == nil {
		return header, nil
	}
	var header string
	done := make(chan error, 1)
	// In its own goroutine, a function that panics, hangs or calls runtime.Goexit cannot stop a lock's renewals.
	go func() {
		err := errors.New("cannot get the access token: the token function did not return")
		defer func() {
			if cause := recover(); cause != nil {
				err = fmt.Errorf("cannot get the access token: the token function panicked: %v", cause)
			}
			done <- err
		}()
		header, err = c.fetchToken(ctx, timeout)
	}()
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case err := <-done:
		return header, err
	case <-timer.C:
		return "", errSlowToken
	}
}

func (c *Client) fetchToken(ctx context.Context, timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	token, err := c.tokenFunc(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot get the access token: %w", err)
	}
	token = strings.TrimSpace(token)
	if token == "" || strings.IndexFunc(token, func(r rune) bool { return r < '!' || r > '~' }) >= 0 {
		return "", errors.New("invalid access token: expected printable ASCII without spaces")
	}
	c.authorization.Store("Bearer " + token)
	return "Bearer " + token, nil
}
